// An encoded part consists of the sum, and then the number, term and serial of each block.
#include "cluster/async/trainer/gram_parts.hpp"

#include <algorithm>
#include <functional>
#include <set>

#include "base/codec/record.hpp"

namespace concerto {

void GramPart::add(std::span<const float> more) {
  sum.resize(more.size());
  std::ranges::transform(sum, more, sum.begin(), std::plus{});
}

std::vector<std::byte> GramPart::encode() const {
  std::vector<std::byte> bytes;
  append_array(bytes, sum);
  for (const auto& [block, version] : blocks) append_fields(bytes, block, version.term, version.serial);
  return bytes;
}

bool GramParts::add_received(Rank from, std::span<const std::byte> bytes) {
  RecordDecoder fields(bytes);
  GramPart part;
  fields.array(part.sum, floats_);
  do {
    auto& [block, version] = part.blocks.emplace_back();
    fields(block, version.term, version.serial);
    if (!fields.ok() || block >= plan_.blocks.size()) return false;
  } while (!fields.is_at_end());
  const Side side = plan_.blocks[part.blocks.front().first].table;
  parts_[{from, side}] = std::move(part);
  return true;
}

PartialGram GramParts::sum_matching_parts(std::span<const BlockId> blocks, const Replicator& replicator) const {
  std::set<BlockId> lacking(blocks.begin(), blocks.end());
  const auto fits = [&](const auto& one) {
    return lacking.contains(one.first) && replicator.version(one.first) == one.second;
  };
  GramPart total;
  for (const auto& [sender, part] : parts_) {
    if (!std::ranges::all_of(part.blocks, fits)) continue;
    total.add(part.sum);
    for (const auto& [block, version] : part.blocks) lacking.erase(block);
  }
  if (total.sum.empty()) return {};
  return {std::move(total.sum),
          plan_.rows_of(std::vector(lacking.begin(), lacking.end()), plan_.blocks[blocks.front()].table)};
}

}  // namespace concerto
