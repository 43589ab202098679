// Stores versions of blocks in host memory (see holdings.hpp).
#include "cluster/recovery/holdings.hpp"

#include <algorithm>
#include <ranges>
#include <utility>

#include "base/check.hpp"
#include "base/system/pages.hpp"
#include "train/row_store.hpp"

namespace concerto {
namespace {

std::size_t floats_for(std::size_t bytes) {
  return (bytes + sizeof(float) - 1) / sizeof(float);
}

}  // namespace

std::vector<EpochBlock> blocks_of_owner(const ShardPlan& plan, Side side, Rank owner, std::uint32_t epoch) {
  const std::vector<Rank>& owners = plan.of(side).owners;
  std::vector<EpochBlock> blocks;
  for (std::uint32_t b = 0; b < owners.size(); ++b) {
    if (owner == kNoRank || owners[b] == owner) blocks.push_back({side, b, epoch});
  }
  return blocks;
}

Holdings::Holdings(const ShardPlan& plan, const TrainOptions& options)
    : user_blocks_(plan.users.blocks),
      item_blocks_(plan.items.blocks),
      rank_(options.rank),
      has_biases_(options.objective.biases),
      has_rates_(options.traits().has_row_rates) {}

RowRange Holdings::rows_of(const EpochBlock& block) const {
  return (block.side == Side::kUsers ? user_blocks_ : item_blocks_).at(block.block);
}

std::size_t Holdings::floats_of(const EpochBlock& block) const {
  return rows_of(block).size() * (rank_ + (has_biases_ ? 1 : 0) + (has_rates_ ? 1 : 0));
}

std::size_t Holdings::floats_of(std::span<const EpochBlock> blocks) const {
  std::size_t floats = 0;
  for (const EpochBlock& block : blocks) floats += floats_of(block);
  return floats;
}

std::vector<EpochBlock> Holdings::blocks() const {
  std::vector<EpochBlock> all;
  all.reserve(held_.size());
  for (const auto& [block, slice] : held_) all.push_back(block);
  return all;
}

void Holdings::copy_blocks(std::span<const EpochBlock> blocks, const FactorTable& table, std::span<const float> rates,
                           float* to) const {
  for (const EpochBlock& block : blocks) {
    const RowRange rows = rows_of(block);
    for (RowIndex r = rows.begin; r < rows.end; ++r) {
      to = std::copy_n(table.row(r).data(), rank_, to);
      if (has_biases_) *to++ = table.bias(r);
      if (has_rates_) *to++ = rates.empty() ? 1.0F : rates[r];
    }
  }
}

BlockParcel Holdings::save(std::vector<EpochBlock> blocks, const FactorTable& table, std::span<const float> rates) {
  BlockParcel parcel = room_for(std::move(blocks));
  copy_blocks(parcel.blocks, table, rates, parcel.values->data());
  put(parcel);
  return parcel;
}

Payload Holdings::save_behind(std::vector<std::byte> message, std::span<const EpochBlock> blocks,
                              const FactorTable& table, std::span<const float> rates) {
  const std::size_t head = message.size();
  const std::size_t first = floats_for(head);
  message.resize((first + floats_of(blocks)) * sizeof(float));
  copy_blocks(blocks, table, rates, reinterpret_cast<float*>(message.data()) + first);
  Payload payload = std::make_shared<const std::vector<std::byte>>(std::move(message));
  adopt(blocks, payload, head);
  return payload;
}

void Holdings::load(const EpochBlock& block, FactorTable& table, std::span<float> rates) const {
  const float* from = held_.at(block).first;
  const RowRange rows = rows_of(block);
  table.hold(rows);
  for (RowIndex r = rows.begin; r < rows.end; ++r) {
    std::copy_n(from, rank_, table.row(r).data());
    from += rank_;
    if (has_biases_) table.biases()[r] = *from++;
    if (!has_rates_) continue;
    if (!rates.empty()) rates[r] = *from;
    ++from;
  }
}

FactorTable Holdings::copy_of(const EpochBlock& block) const {
  FactorTable table({rows_of(block).size(), static_cast<std::uint32_t>(rank_), has_biases_});
  std::vector<float> rates(has_rates_ ? table.rows() : 0);
  unpack_rows(held_.at(block).first, {0, table.rows()}, table, rates);
  return table;
}

void Holdings::relabel(const EpochBlock& block, std::uint32_t epoch) {
  if (has(block)) held_[{block.side, block.block, epoch}] = held_.at(block);
}

void Holdings::relabel_newest(std::uint32_t epoch) {
  for (const EpochBlock& block : blocks() | std::views::reverse) {
    if (!has({block.side, block.block, epoch})) relabel(block, epoch);
  }
}

BlockParcel Holdings::pack(std::vector<EpochBlock> blocks) {
  BlockParcel parcel = room_for(std::move(blocks));
  float* to = parcel.values->data();
  for (const EpochBlock& block : parcel.blocks) to = std::copy_n(held_.at(block).first, floats_of(block), to);
  return parcel;
}

BlockParcel Holdings::room_for(std::vector<EpochBlock> blocks) {
  const std::size_t floats = floats_of(blocks);
  for (auto& values : unused_) {
    if (values != nullptr && values->size() == floats) return {std::move(blocks), std::exchange(values, nullptr)};
  }
  if (std::ranges::any_of(unused_, [](const auto& values) { return values != nullptr; })) {
    unused_.clear();  // After a recovery, the spare buffers have the wrong sizes and would only waste memory.
    release_freed_memory();
  }
  return {std::move(blocks), std::make_shared<std::vector<float>>(floats)};
}

void Holdings::hold(std::span<const EpochBlock> blocks, Slice slice) {
  for (const EpochBlock& block : blocks) {
    held_[block] = slice;
    slice.first += floats_of(block);
  }
}

void Holdings::put(const BlockParcel& parcel) {
  hold(parcel.blocks, {.first = parcel.values->data(), .values = parcel.values});
}

void Holdings::adopt(std::span<const EpochBlock> blocks, const Payload& message, std::size_t head) {
  const std::size_t first = floats_for(head);
  CONCERTO_CHECK(message->size() == (first + floats_of(blocks)) * sizeof(float), "replicas have the wrong size");
  hold(blocks, {.first = reinterpret_cast<const float*>(message->data()) + first, .message = message});
}

void Holdings::drop(const std::function<bool(const EpochBlock&)>& is_dropped) {
  recycle(is_dropped);
  unused_.clear();
}

void Holdings::recycle(const std::function<bool(const EpochBlock&)>& is_dropped) {
  unused_.clear();
  for (auto at = held_.begin(); at != held_.end();) {
    if (!is_dropped(at->first)) {
      ++at;
      continue;
    }
    if (at->second.values.use_count() == 1) unused_.push_back(std::move(at->second.values));
    at = held_.erase(at);
  }
}

}  // namespace concerto
