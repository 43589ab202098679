// Solving the rows of a step whose systems fit in shared memory: widths up to 256, the whole rank of an ALS step or a
// slice of a subspace step. What als.cu and subspace.cu share.
//
// The kernels for each class of row (row_plan.hpp) are in row_solver.cuh. They are compiled once for each padded width
// (row_solver_*.cu): a few minutes of compile time, cut in parallel pieces.
#pragma once

#include "core/cuda_backend.hpp"

namespace concerto::cuda {

struct SystemArguments;

inline constexpr std::uint32_t kMostSystemWidth = 256;
/// The most columns whose kernels fit the shared memory that this device gives a block: kMostSystemWidth from 138 KiB
/// on, 192 with the 99 KiB of compute capability 8.6, 8.9 and 12.0, and 128 with the 64 KiB of 7.5.
[[nodiscard]] std::uint32_t widest_system(const DeviceFacts& facts);

/// Rows with more entries are cut into segments: a few hundred microseconds of one block's gathering.
inline constexpr std::uint32_t kSegmentEntries = 8192;

/// The sums of segments are kept in batches of giant rows of this size: a wave of the largest chips at f = 256.
inline constexpr std::size_t kPartialBytes = std::size_t{128} << 20;
/// How many segments' sums are kept at a time; at least those of one row.
[[nodiscard]] std::uint32_t most_partial_sums(std::uint64_t width) noexcept;

/// Returns the length up to which rows take fewer instructions without a Gram matrix, or 0 if they all need one.
[[nodiscard]] std::uint32_t light_entries(const SystemArguments& arguments, bool is_bf16, bool equal_weights);

/// Do all entries have the same weight in the Gram matrix, so that the plain sum and a factor do?
[[nodiscard]] bool has_equal_weights(const RatingsBuffer& ratings, const Objective& objective) noexcept;

/// The parts of the arguments that entries and the fixed side give: all that sums over entries need.
[[nodiscard]] SystemArguments entry_arguments(const RatingsBuffer& ratings, const TableBuffer& fixed,
                                              const Objective& objective);
/// The parts of the arguments that a step's buffers and objective give: entries, fixed side, dense part, penalties,
/// target. `gram` may be null for explicit objectives.
[[nodiscard]] SystemArguments system_arguments(MemoryPool& pool, const Stream& stream, const RatingsBuffer& ratings,
                                               const TableBuffer& fixed, const GramBuffer* gram, TableBuffer& target,
                                               const Objective& objective, RowIndex fixed_rows);

/// Sums over the entries of segments, partial_floats(width) for each, one after another to `sums`.
void sum_segments(const Stream& stream, const SystemArguments& arguments, bool is_bf16, bool equal_weights,
                  const WorkItem* segments, std::uint32_t count, float* sums);
/// Solves rows from the sums of their segments, of which `sums` has those from `first_segment` on.
void solve_summed_rows(const Stream& stream, const SystemArguments& arguments, const GiantRow* rows,
                       std::uint32_t count, std::uint32_t first_segment, const float* sums);

/// Takes the steps of conjugate gradient without a Gram matrix.
void descend_rows(const Stream& stream, const SystemArguments& arguments, bool is_bf16, const WorkItem* rows,
                  std::size_t count);

/// Solves the rows of a plan, except for the empty ones. `partials`: scratch for giant rows.
void solve_planned_rows(const Stream& stream, MemoryPool& pool, SystemArguments arguments, bool is_bf16,
                        bool equal_weights, const DeviceRowPlan& plan, Scratch<float>& partials,
                        bool with_light_rows = true);

/// Zeroes the rows listed, their shadow and biases.
void clear_rows(const Stream& stream, const DeviceArray<RowIndex>& rows, TableBuffer& table);

}  // namespace concerto::cuda
