// Computes the anchors (the cluster centroids of compute/softmax.hpp), and finds the nearest anchor of rows. Both
// operations read the fp32 factors.
#pragma once

#include <cstdint>

#include "softmax/negatives.hpp"

namespace concerto::cuda {

/// Writes the index of the nearest anchor for each of `count` rows of `table`. `rows` and `nearest` are in device
/// memory.
void find_nearest_anchors(const Stream& stream, const NegativesBuffer& negatives, const TableBuffer& table,
                          const RowIndex* rows, std::uint32_t count, std::uint32_t* nearest);

/// Computes the anchors with the k-means procedure that `NegativeDraw` describes.
void place_anchors(MemoryPool& pool, const Stream& stream, const TableBuffer& fixed,
                   const DeviceArray<RowIndex>& clustered, NegativesBuffer& negatives);

}  // namespace concerto::cuda
