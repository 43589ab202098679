// Computes the permutation that assigns rows to ids, in parts if it is large.
#pragma once

#include <cstdint>
#include <vector>

#include "concerto/base/ids.hpp"

#include "data/build/workspace.hpp"

namespace concerto::builder {

/// Returns this worker's `count` elements of `random_permutation(total, kRowOrderSeed, stream)`. The workers hold
/// consecutive ranges, and `total` is the sum of their counts. A worker temporarily needs about `spare_bytes` more
/// memory. All workers must call this together.
[[nodiscard]] std::vector<RowIndex> own_row_permutation(RowIndex count, std::uint64_t stream, const data::Team& team,
                                                        std::uint64_t spare_bytes = kBytesOfShuffling);

}  // namespace concerto::builder
