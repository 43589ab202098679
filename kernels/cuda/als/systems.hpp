// Helpers for rows whose linear systems are summed first and solved afterwards (systems.cu).
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "core/cuda_backend.hpp"

namespace concerto::cuda {

/// Returns how many summed systems a step keeps on the device at a time. `widest` is the device's `widest_system()`.
[[nodiscard]] std::uint32_t systems_at_a_time(std::uint32_t rank, std::uint32_t widest) noexcept;

/// The information about a step's rows, other than their systems, that is needed to solve them.
struct SystemRows {
  /// `first` is the index of the first row in its matrix, and `fixed_rows` is the number of rows of the other matrix.
  SystemRows(MemoryPool& pool, const Stream& stream, RowIndex first, std::span<const EntryIndex> its_counts,
             RowIndex fixed_rows, const Objective& objective);

  std::vector<EntryIndex> counts;
  RowTerms terms;
  DeviceArray<RowIndex> without_entries;
  DeviceArray<GiantRow> with_entries;  ///< Rows and segments are counted from `first`.
};

/// Adds up, in order, the `partials` of the segments of each row of a `sum_plan()`. `sums` is divided equally among the
/// rows.
void add_segments(const Stream& stream, const DeviceRowPlan& plan, const float* partials, std::span<float> sums);

}  // namespace concerto::cuda
