// How many summed row systems a step keeps on the device at a time: systems.cu works by it, memory.cpp predicts by it.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "core/cuda_backend.hpp"

namespace concerto::cuda {

/// `widest`: the device's widest_system().
[[nodiscard]] std::uint32_t systems_at_a_time(std::uint32_t rank, std::uint32_t widest) noexcept;

/// What solving summed systems needs to know of a step's rows, apart from their systems.
struct SystemRows {
  /// The rows begin with `first` in their table, whose other side has `fixed_rows`.
  SystemRows(MemoryPool& pool, const Stream& stream, RowIndex first, std::span<const EntryIndex> its_counts,
             RowIndex fixed_rows, const Objective& objective);

  std::vector<EntryIndex> counts;
  RowTerms terms;
  DeviceArray<RowIndex> without_entries;
  DeviceArray<GiantRow> with_entries;  ///< Rows and segments are counted from `first`.
};

/// Adds the `partials` of the segments of each row of a sum_plan() in order. Each row has as many of the `sums`.
void add_segments(const Stream& stream, const DeviceRowPlan& plan, const float* partials, std::span<float> sums);

}  // namespace concerto::cuda
