// Placing the anchors, and finding the nearest anchor of rows. Both read the fp32 factors.
#pragma once

#include <cstdint>

#include "softmax/negatives.hpp"

namespace concerto::cuda {

/// Writes the nearest anchor of `count` rows of a table. Both arrays are in device memory.
void find_nearest_anchors(const Stream& stream, const NegativesBuffer& negatives, const TableBuffer& table,
                          const RowIndex* rows, std::uint32_t count, std::uint32_t* nearest);

/// Runs the k-means that NegativeDraw describes.
void place_anchors(MemoryPool& pool, const Stream& stream, const TableBuffer& fixed,
                   const DeviceArray<RowIndex>& clustered, NegativesBuffer& negatives);

}  // namespace concerto::cuda
