// Cuts a factor matrix into blocks. One process and the workers of a job use the same cut.
#pragma once

#include "concerto/train/shards.hpp"

namespace concerto {

/// Returns blocks of equal predicted work. Rank 0 owns all of them, and they have no rounds yet.
[[nodiscard]] TableShards cut_table(const RowLengths& lengths, const WorkModel& work);

}  // namespace concerto
