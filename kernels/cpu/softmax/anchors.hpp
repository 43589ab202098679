// What the two softmax kernels share.
#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/model/factors.hpp"

namespace concerto::cpu {

/// The lanes of a panel, and the rows of a strip, for any instruction set.
inline constexpr std::size_t kMostPanelLanes = 32;
inline constexpr std::size_t kMostStripRows = 48;

/// The nearest anchor of each of `rows`.
[[nodiscard]] std::vector<RowIndex> nearest_anchors(const FactorTable& table, std::span<const RowIndex> rows,
                                                    const FactorTable& anchors, ThreadPool& pool);

}  // namespace concerto::cpu
