// Collectives that share small values among all workers. They throw Error{kIo} if an exchange fails (see `RankSteps`).
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <numeric>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "cluster/exchange/rank_steps.hpp"

namespace concerto {

/// Gathers one value from every worker, in the order of the membership view.
template <class Value>
[[nodiscard]] std::vector<Value> all_gather_values(RankSteps& steps, const Value& mine) {
  static_assert(std::is_trivially_copyable_v<Value>);
  std::vector<Value> values(steps.ranks(), mine);
  std::vector<GatherBlock> blocks(steps.ranks());
  for (Rank r = 0; r < steps.ranks(); ++r) blocks[r] = {r, r * sizeof mine, sizeof mine};
  steps.all_gather(std::as_writable_bytes(std::span(values)), blocks);
  return values;
}

/// Gathers one message from every worker, in the order of the membership view. Lengths may differ.
[[nodiscard]] inline std::vector<std::string> gather_messages(RankSteps& steps, std::span<const std::byte> mine) {
  const std::vector<std::uint64_t> lengths = all_gather_values<std::uint64_t>(steps, mine.size());
  std::vector<GatherBlock> blocks(steps.ranks());
  std::size_t end = 0;
  for (Rank r = 0; r < steps.ranks(); ++r) blocks[r] = {r, std::exchange(end, end + lengths[r]), lengths[r]};
  std::string all(end, '\0');
  const std::span<std::byte> bytes = std::as_writable_bytes(std::span(all));
  std::ranges::copy(mine, bytes.subspan(blocks[steps.rank()].offset).begin());
  steps.all_gather(bytes, blocks);
  std::vector<std::string> messages(steps.ranks());
  for (Rank r = 0; r < steps.ranks(); ++r) messages[r] = all.substr(blocks[r].offset, blocks[r].bytes);
  return messages;
}

/// Returns the lists of all workers, concatenated in the order of the membership view. Lengths may differ. The result
/// is the same on every worker. Takes up to two exchanges.
template <class T>
[[nodiscard]] std::vector<T> gather_concatenated(RankSteps& steps, const std::vector<T>& mine) {
  static_assert(std::is_trivially_copyable_v<T>);
  const std::vector<std::uint64_t> counts = all_gather_values<std::uint64_t>(steps, mine.size());
  std::vector<GatherBlock> blocks(steps.ranks());
  std::vector<T> all;
  for (Rank r = 0; r < steps.ranks(); ++r) {
    blocks[r] = {r, all.size() * sizeof(T), counts[r] * sizeof(T)};
    all.resize(all.size() + counts[r]);
    if (r == steps.rank()) std::ranges::copy_backward(mine, all.end());
  }
  if (!all.empty()) steps.all_gather(std::as_writable_bytes(std::span(all)), blocks);
  return all;
}

/// Broadcasts a vector or string from the member at position `root` to all members.
void broadcast_list(RankSteps& steps, Rank root, auto& list) {
  std::uint64_t size = list.size();
  steps.broadcast(root, std::as_writable_bytes(std::span(&size, 1)));
  list.resize(size);
  if (size > 0) steps.broadcast(root, std::as_writable_bytes(std::span(list)));
}

[[nodiscard]] inline std::uint64_t sum_over_ranks(RankSteps& steps, std::uint64_t mine) {
  const std::vector<std::uint64_t> numbers = all_gather_values(steps, mine);
  return std::accumulate(numbers.begin(), numbers.end(), std::uint64_t{0});
}

}  // namespace concerto
