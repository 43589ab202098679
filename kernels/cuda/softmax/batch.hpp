// A batch of rows of a softmax step (see SoftmaxStep), and the stages that it passes through.
//
// Each stage computes a row's numbers in an order that depends on that row alone. Atomics only count rows and set bits.
#pragma once

#include <algorithm>
#include <cstdint>

#include "core/row_plan.hpp"
#include "softmax/negatives.hpp"

namespace concerto::cuda {

/// Rows are cut into segments of about this many entries.
inline constexpr std::uint32_t kPullSegment = 512;

/// A batch has at most this many floats of pulls, and this many words of masks, unless one row could need more.
inline constexpr std::uint32_t kSoftmaxBatchFloats = 1U << 24U;
inline constexpr std::uint32_t kSoftmaxBatchWords = 1U << 23U;

/// The most segments of a batch, and therefore the most rows.
[[nodiscard]] constexpr std::uint32_t softmax_batch_segments(std::uint32_t stride, std::uint32_t capacity) noexcept {
  return std::max(kMostSegments,
                  std::min({1U << 18U, kSoftmaxBatchFloats / stride, kSoftmaxBatchWords / (capacity / 32)}));
}

/// Whether the tensor cores compute the pushes of a table that has a bf16 copy. Wider rows do not fit into registers.
/// Narrower ones have too few factors for their rounding errors to average out.
[[nodiscard]] constexpr bool pushes_in_bf16(std::size_t stride) noexcept {
  return stride > 16 && stride <= 256;
}

/// All pointers are to device memory. Rows and segments are numbered within the batch.
struct SoftmaxBatch {
  SoftmaxTerms terms;
  std::uint32_t rank = 0;
  std::uint32_t stride = 0;
  const float* fixed = nullptr;
  const std::uint16_t* fixed_shadow = nullptr;  ///< Unless it is null, directions are read from here.
  float* target = nullptr;
  std::uint16_t* target_shadow = nullptr;  ///< may be null
  const RowIndex* columns = nullptr;
  const float* values = nullptr;  ///< null if every value is 1

  // These are as in NegativesBuffer.
  std::uint32_t anchor_count = 0;
  std::uint32_t capacity = 0;
  const std::uint32_t* sample_lengths = nullptr;
  const RowIndex* sample_rows = nullptr;
  const float* sample_weights = nullptr;
  /// Two numbers for each place of a sample: the negative's last factor, and what it adds to its exponents, to base 2.
  /// The second is -infinity after the end of the sample.
  float* exponents = nullptr;

  const GiantRow* rows = nullptr;
  std::uint32_t row_count = 0;
  const WorkItem* segments = nullptr;
  std::uint32_t segment_count = 0;
  std::uint32_t first_segment = 0;  ///< in the plan, to whose numbers `rows` refers

  // group_by_anchor() writes these.
  RowIndex* table_rows = nullptr;        ///< by row: its number in the target
  std::uint32_t* owners = nullptr;       ///< by segment: its row
  std::uint32_t* nearest = nullptr;      ///< by row: its anchor
  std::uint32_t* places = nullptr;       ///< by row: its place among the rows of its anchor, which is arbitrary
  std::uint32_t* group_sizes = nullptr;  ///< by anchor
  std::uint32_t* grouped = nullptr;      ///< the rows, ordered by anchor

  std::uint32_t* masks = nullptr;  ///< by row: a bit for each place of its sample, set if the row has this entry
  float* pulls = nullptr;          ///< by segment: sum w_k y_k, with the weight in place of the last factor
  float* pushes = nullptr;         ///< by row: sum e_j y_j, with the mass in place of the last factor
  float* sums = nullptr;           ///< as in SoftmaxStep, or null if the rows move
};

void group_by_anchor(const Stream& stream, const SoftmaxBatch& batch, const NegativesBuffer& negatives,
                     const TableBuffer& target);
/// Writes `pulls` and `masks`.
void pull_entries(const Stream& stream, const SoftmaxBatch& batch);
/// Writes `exponents`, which all batches of a step share.
void prepare_exponents(const Stream& stream, const SoftmaxBatch& batch);
/// Writes `pushes`.
void push_negatives(const Stream& stream, const SoftmaxBatch& batch);
/// Moves the rows, or writes their sums.
void apply_forces(const Stream& stream, const SoftmaxBatch& batch);

/// Writes what `rows` of the table would become with these sums to `results`, without padding.
void move_by_sums(const Stream& stream, const SoftmaxTerms& terms, const TableBuffer& table, RowRange rows,
                  const float* sums, float* results);

}  // namespace concerto::cuda
