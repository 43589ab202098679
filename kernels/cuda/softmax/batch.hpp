// A batch of rows of a softmax step (see `SoftmaxStep`), and the stages that process it. A row's "pull" is the weighted
// sum of the fixed rows that it interacts with, and its "push" is the weighted sum of its sampled negatives.
//
// Each stage computes a row's values in an order that depends on that row alone. Atomics only count rows and set bits.
#pragma once

#include <algorithm>
#include <cstdint>

#include "core/row_plan.hpp"
#include "softmax/negatives.hpp"

namespace concerto::cuda {

/// The number of interactions above which a row is split into segments. A row has at most `kMostSegments` segments, so
/// those of a very long row exceed this size.
inline constexpr std::uint32_t kPullSegment = 512;

/// The limits on the floats in `SoftmaxBatch::pulls` and the words in `SoftmaxBatch::masks`. They are exceeded only if
/// a single row could need more.
inline constexpr std::uint32_t kSoftmaxBatchFloats = 1U << 24U;
inline constexpr std::uint32_t kSoftmaxBatchWords = 1U << 23U;

/// Returns the maximum number of segments in a batch, which also limits the number of rows.
[[nodiscard]] constexpr std::uint32_t softmax_batch_segments(std::uint32_t stride, std::uint32_t capacity) noexcept {
  return std::max(kMostSegments,
                  std::min({1U << 18U, kSoftmaxBatchFloats / stride, kSoftmaxBatchWords / (capacity / 32)}));
}

/// Returns true if tensor cores compute the negatives' sums for a matrix of this stride that has a bf16 copy. Wider
/// rows do not fit in registers. Narrower rows have too few factors for their rounding errors to average out.
[[nodiscard]] constexpr bool can_sum_negatives_in_bf16(std::size_t stride) noexcept {
  return stride > 16 && stride <= 256;
}

/// The inputs and scratch arrays of a batch. All pointers are to device memory. Rows and segments are numbered within
/// the batch.
struct SoftmaxBatch {
  SoftmaxTerms terms;
  std::uint32_t rank = 0;
  std::uint32_t stride = 0;
  const float* fixed = nullptr;
  /// The bf16 copy of `fixed`. If not null, the directions are read from it.
  const std::uint16_t* fixed_shadow = nullptr;
  float* target = nullptr;
  std::uint16_t* target_shadow = nullptr;  ///< The bf16 copy of `target`, or null.
  const RowIndex* columns = nullptr;
  const float* values = nullptr;  ///< Null if every value is 1.

  // The anchors' samples, as in `NegativesBuffer`.
  std::uint32_t anchor_count = 0;
  std::uint32_t capacity = 0;
  const std::uint32_t* sample_lengths = nullptr;
  const RowIndex* sample_rows = nullptr;
  const float* sample_weights = nullptr;
  /// Two values for each position in a sample: the negative's last factor, and an offset for the base-2 exponent of its
  /// softmax term (e_j in `SoftmaxStep`). The offset is -infinity beyond the end of the sample.
  float* exponents = nullptr;

  const GiantRow* rows = nullptr;
  std::uint32_t row_count = 0;
  const WorkItem* segments = nullptr;
  std::uint32_t segment_count = 0;
  /// The index of the batch's first segment in the `DeviceRowPlan`. The segment indices in `rows` also refer to that
  /// plan.
  std::uint32_t first_segment = 0;

  // `group_by_anchor` writes the next six arrays.
  RowIndex* table_rows = nullptr;        ///< Each row's index in `target`.
  std::uint32_t* owners = nullptr;       ///< The row of each segment.
  std::uint32_t* nearest = nullptr;      ///< Each row's nearest anchor.
  std::uint32_t* places = nullptr;       ///< Each row's position among the rows of its anchor, in arbitrary order.
  std::uint32_t* group_sizes = nullptr;  ///< The number of rows of each anchor.
  std::uint32_t* grouped = nullptr;      ///< The rows, ordered by anchor.

  /// For each row, one bit per position in its sample, set if the row interacts with that negative.
  std::uint32_t* masks = nullptr;
  /// Each segment's weighted sum of the fixed rows that it interacts with. The last factor holds the sum of the weights
  /// instead.
  float* pulls = nullptr;
  /// Each row's sum of its negatives, weighted by e_j (see `SoftmaxStep`). The last factor holds the sum of e_j
  /// instead.
  float* pushes = nullptr;
  float* sums = nullptr;  ///< The output of `SoftmaxStep::sums`, or null to update the rows instead.
};

void group_by_anchor(const Stream& stream, const SoftmaxBatch& batch, const NegativesBuffer& negatives,
                     const TableBuffer& target);
/// Sums each segment's interactions into `batch.pulls`, and writes `batch.masks`.
void sum_batch_positives(const Stream& stream, const SoftmaxBatch& batch);
/// Writes `batch.exponents`, which all batches of a step share.
void prepare_exponents(const Stream& stream, const SoftmaxBatch& batch);
/// Sums each row's negatives into `batch.pushes`.
void sum_batch_negatives(const Stream& stream, const SoftmaxBatch& batch);
/// Applies the gradient step to the rows, or only writes `batch.sums` if that is not null.
void apply_gradients(const Stream& stream, const SoftmaxBatch& batch);

/// Computes the updated `rows` of `table` from `sums`, and writes them to `results` without padding. `table` is not
/// changed.
void update_rows_from_sums(const Stream& stream, const SoftmaxTerms& terms, const TableBuffer& table, RowRange rows,
                           const float* sums, float* results);

}  // namespace concerto::cuda
