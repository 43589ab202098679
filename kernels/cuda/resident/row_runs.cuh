// Launches a kernel over scattered runs (contiguous ranges) of rows.
//
// The runs are passed as kernel arguments, so nothing is uploaded. blockIdx.y selects a run, and each warp processes up
// to `kRowsPerWarp` of its rows.
#pragma once

#include <algorithm>
#include <span>

#include "core/shadow.hpp"
#include "device/launch.cuh"

namespace concerto::cuda {

inline constexpr unsigned kRunBlock = 128;
inline constexpr unsigned kRowsPerWarp = 8;
inline constexpr std::size_t kRunsPerLaunch = 192;  // Kernel arguments are limited to 4 KiB.

struct RunList {
  RowRun runs[kRunsPerLaunch];
};

/// Calls visit(row, k) for each row of this warp, where k is the row's index within `rows`.
template <class Visit>
__device__ __forceinline__ void for_each_row(RowRange rows, const Visit& visit) {
  const std::uint64_t first = (std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x) / 32 * kRowsPerWarp;
  for (std::uint64_t k = first; k < first + kRowsPerWarp && k < rows.end - rows.begin; ++k) {
    visit(static_cast<RowIndex>(rows.begin + k), k);
  }
}

template <class Kernel, class... Arguments>
void launch_over_runs(const Stream& stream, const char* name, Kernel kernel, const TableShape& table,
                      std::span<const RowRun> runs, const Arguments&... arguments) {
  for (std::size_t first = 0; first < runs.size(); first += kRunsPerLaunch) {
    const std::span<const RowRun> some = runs.subspan(first, std::min(kRunsPerLaunch, runs.size() - first));
    RunList list{};
    RowIndex longest = 0;
    for (std::size_t k = 0; k < some.size(); ++k) {
      CONCERTO_CHECK(some[k].rows.begin <= some[k].rows.end && some[k].rows.end <= table.rows,
                     "rows outside the table");
      list.runs[k] = some[k];
      longest = std::max(longest, some[k].rows.size());
    }
    if (longest == 0) continue;
    const LaunchShape shape{.grid_x = blocks_for(longest, kRunBlock / 32 * kRowsPerWarp),
                            .grid_y = static_cast<unsigned>(some.size()),
                            .block = kRunBlock};
    launch(stream, name, kernel, shape, list, arguments...);
  }
}

}  // namespace concerto::cuda
