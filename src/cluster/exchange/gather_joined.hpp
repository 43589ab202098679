// An all-gather that concatenates lists of trivially copyable values, whose lengths may differ between workers.
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <type_traits>
#include <vector>

#include "cluster/exchange/rank_steps.hpp"

namespace concerto {

/// Returns the lists of all workers, concatenated in the order of the membership view. The result is the same on every
/// worker. Takes up to two exchanges, and throws Error{kIo} if one fails.
template <class T>
[[nodiscard]] std::vector<T> gather_concatenated(RankSteps& steps, const std::vector<T>& mine) {
  static_assert(std::is_trivially_copyable_v<T>);
  std::vector<std::uint64_t> counts(steps.ranks(), mine.size());
  std::vector<GatherBlock> blocks(steps.ranks());
  for (Rank r = 0; r < steps.ranks(); ++r) blocks[r] = {r, r * sizeof(std::uint64_t), sizeof(std::uint64_t)};
  steps.all_gather(std::as_writable_bytes(std::span(counts)), blocks);
  std::vector<T> all;
  for (Rank r = 0; r < steps.ranks(); ++r) {
    blocks[r] = {r, all.size() * sizeof(T), counts[r] * sizeof(T)};
    all.resize(all.size() + counts[r]);
    if (r == steps.rank()) std::ranges::copy_backward(mine, all.end());
  }
  if (!all.empty()) steps.all_gather(std::as_writable_bytes(std::span(all)), blocks);
  return all;
}

}  // namespace concerto
