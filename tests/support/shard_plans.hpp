// The plan of a job whose members have never changed.
#pragma once

#include <cstdint>
#include <numeric>
#include <span>

#include "train/shards.hpp"

namespace concerto {

inline ShardPlan plan_shards(const RowLengths& by_user, const RowLengths& by_item, const WorkModel& work, Rank ranks,
                             std::uint32_t rounds) {
  Lineup all(ranks);
  std::iota(all.begin(), all.end(), Rank{0});
  return plan_shards_after({by_user, work}, {by_item, work}, std::span(&all, 1), rounds);
}

}  // namespace concerto
