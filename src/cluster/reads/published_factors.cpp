// Copies a worker's blocks after each epoch and answers readers from the copy (see published_factors.hpp). Blocks are
// numbered consecutively in the order of the plan, with the user blocks first.
#include "cluster/reads/published_factors.hpp"

#include <map>
#include <mutex>
#include <new>
#include <utility>

#include "base/codec/little_endian.hpp"
#include "machine/machine.hpp"

namespace concerto {
namespace {

/// Returns whether twice the size of the copy is available, because the machine's other workers make their copies at
/// the same time. The check is needed because, with overcommitted memory, a shortage kills the worker instead of
/// failing an allocation.
bool has_memory_for_copy(const ShardedTrainer& trainer, Rank place) {
  constexpr std::uint64_t kNotWorthALook = std::uint64_t{4} << 20U;
  std::uint64_t bytes = 0;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const TableShards& shards = trainer.plan().of(side);
    for (std::size_t b = 0; b < shards.blocks.size(); ++b) {
      if (shards.owners[b] == place)
        bytes += std::uint64_t{shards.blocks[b].size()} * (trainer.own_host_rows(side).rank() + 1) * sizeof(float);
    }
  }
  return bytes < kNotWorthALook || 2 * bytes < available_memory_bytes();
}

}  // namespace

struct PublishedFactors::Epoch {
  struct Block {
    RowIndex first = 0;
    std::vector<float> values;
  };
  BlockStamp stamp;
  std::size_t width = 0;
  std::map<std::uint32_t, Block> blocks{};
};

class PublishedFactors::Copies final : public ReplicaSource {
 public:
  void replace(std::shared_ptr<const Epoch> epoch) {
    const std::scoped_lock lock(mutex_);
    epoch_.swap(epoch);
  }

  void handle_request(ReadRequest question, Reply reply) override {
    std::unique_lock lock(mutex_);
    const std::shared_ptr<const Epoch> epoch = epoch_;
    lock.unlock();
    if (!epoch) return reply({});
    ReadResponse answer{.is_served = true};
    if (question.kind == ReadRequest::Kind::kListBlocks) {
      for (const auto& [number, block] : epoch->blocks) answer.blocks.push_back({number, epoch->stamp});
      return reply(std::move(answer));
    }
    const auto found = epoch->blocks.find(question.block);
    if (found == epoch->blocks.end()) return reply({});
    const Epoch::Block& block = found->second;
    answer.blocks.push_back({question.block, epoch->stamp});
    for (const RowIndex row : question.rows) {
      append_array(answer.bytes, std::span(block.values).subspan((row - block.first) * epoch->width, epoch->width));
    }
    reply(std::move(answer));
  }

 private:
  std::mutex mutex_;
  std::shared_ptr<const Epoch> epoch_;
};

PublishedFactors::PublishedFactors(ReplicaServer& server, std::uint32_t start, std::uint64_t term)
    : server_(server), stamp_{start, term}, copies_(std::make_shared<Copies>()) {}

bool PublishedFactors::decide_and_publish(ShardedTrainer& trainer, Rank place, std::uint32_t epoch) {
  std::shared_ptr<const Epoch> copied = copy_own_blocks(trainer, place, epoch);
  const bool goes_on = trainer.decide(epoch);
  copies_->replace(std::move(copied));
  return goes_on;
}

std::shared_ptr<const PublishedFactors::Epoch> PublishedFactors::copy_own_blocks(const ShardedTrainer& trainer,
                                                                                 Rank place, std::uint32_t epoch) try {
  if (!server_.has_readers() || trainer.has_untrained_rows() || !has_memory_for_copy(trainer, place)) return nullptr;
  stamp_.serial = stamp_.epoch = epoch;
  const auto made = std::make_shared<Epoch>(Epoch{stamp_});
  std::vector<BlockRows> layout;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const TableShards& shards = trainer.plan().of(side);
    const FactorTable& table = trainer.own_host_rows(side);
    made->width = table.rank() + (table.shape().biases ? 1 : 0);
    for (std::size_t b = 0; b < shards.blocks.size(); ++b) {
      const RowRange rows = shards.blocks[b];
      layout.push_back({side, {rows}});
      if (shards.owners[b] != place) continue;
      Epoch::Block& block = made->blocks[static_cast<std::uint32_t>(layout.size() - 1)];
      block.first = rows.begin;
      block.values.reserve(rows.size() * made->width);
      for (RowIndex row = rows.begin; row < rows.end; ++row) {
        block.values.insert(block.values.end(), table.row(row).begin(), table.row(row).end());
        if (table.shape().biases) block.values.push_back(table.bias(row));
      }
    }
  }
  if (!registration_) registration_ = server_.register_source(std::move(layout), copies_);
  return made;
} catch (const std::bad_alloc&) {  // Skip the copy, because training matters more.
  return nullptr;
}

}  // namespace concerto
