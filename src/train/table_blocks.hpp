// Divides a factor matrix into blocks, for a single process or for the workers of a job.
#pragma once

#include "train/shards.hpp"

namespace concerto {

/// Returns blocks of equal predicted work. Rank 0 owns all of them, and they are not yet assigned to rounds.
[[nodiscard]] TableShards split_into_blocks(const RowLengths& lengths, const WorkModel& work);

}  // namespace concerto
