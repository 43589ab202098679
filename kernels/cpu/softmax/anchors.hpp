// Declarations shared by the two softmax kernels, which sample negatives and take the gradient step.
#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "concerto/model/factors.hpp"

#include "base/thread_pool.hpp"

namespace concerto::cpu {

/// Upper bounds on `kPanel` and `kStrip` (see panel-inl.h) over all instruction sets.
inline constexpr std::size_t kMostPanelLanes = 32;
inline constexpr std::size_t kMostStripRows = 48;

/// Returns the index of the nearest anchor (cluster centroid) for each of `rows`.
[[nodiscard]] std::vector<RowIndex> nearest_anchors(const FactorTable& table, std::span<const RowIndex> rows,
                                                    const FactorTable& anchors, ThreadPool& pool);

}  // namespace concerto::cpu
