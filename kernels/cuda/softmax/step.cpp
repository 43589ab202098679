// Splits the rows of a softmax step into batches, and queues the stages for each batch (see batch.hpp).
#include <algorithm>
#include <bit>

#include "core/row_terms.hpp"
#include "softmax/batch.hpp"

namespace concerto::cuda {
namespace {

constexpr const char* kStepName = "a softmax step";

void check_softmax_step(const SoftmaxStep& step, std::span<const RowRange> ranges) {
  const auto& ratings = buffer_as<RatingsBuffer>(step.ratings);
  const TableShape& fixed = buffer_as<TableBuffer>(step.fixed).shape;
  const TableShape& target = buffer_as<TableBuffer>(step.target).shape;
  const TableShape& drawn = buffer_as<NegativesBuffer>(step.negatives).fixed;
  CONCERTO_CHECK(
      target.rank == fixed.rank && drawn.rank == fixed.rank && std::max(drawn.rows, ratings.column_count) <= fixed.rows,
      "the buffers of a softmax step differ in size");
  for (const RowRange rows : ranges)
    CONCERTO_CHECK(rows.begin <= rows.end && rows.end <= std::min(ratings.rows, target.rows), "rows outside the table");
}

/// Returns a batch that has only the inputs that all batches of the step share.
SoftmaxBatch make_batch_inputs(const SoftmaxStep& step) {
  const auto& ratings = buffer_as<RatingsBuffer>(step.ratings);
  const auto& fixed = buffer_as<TableBuffer>(step.fixed);
  const auto& negatives = buffer_as<NegativesBuffer>(step.negatives);
  auto& target = buffer_as<TableBuffer>(step.target);
  return {.terms = step.terms,
          .rank = fixed.shape.rank,
          .stride = static_cast<std::uint32_t>(fixed.stride),
          .fixed = fixed.master.data(),
          .fixed_shadow = can_sum_negatives_in_bf16(fixed.stride) ? fixed.shadow.data() : nullptr,
          .target = target.master.data(),
          .target_shadow = target.shadow.data(),
          .columns = ratings.columns.data(),
          .values = ratings.values.data(),
          .anchor_count = negatives.anchor_count,
          .capacity = negatives.capacity,
          .sample_lengths = negatives.lengths.data(),
          .sample_rows = negatives.rows.data(),
          .sample_weights = negatives.weights.data()};
}

/// Allocates scratch memory for `batch` that suffices for any batch of the plan with at most `most` segments.
void reserve_batch(MemoryPool& pool, SoftmaxScratch& scratch, const DeviceRowPlan& plan, std::size_t most,
                   SoftmaxBatch& batch) {
  const std::size_t segments = std::min(most, plan.segments.size());
  const std::size_t rows = std::min(most, plan.giants.size());
  const std::size_t places = std::bit_ceil(std::size_t{batch.anchor_count} * batch.capacity);
  batch.exponents = scratch.exponents.at_least(pool, 2 * places, kStepName);
  batch.pulls = scratch.pulls.at_least(pool, segments * batch.stride, kStepName);
  batch.pushes = scratch.pushes.at_least(pool, rows * batch.stride, kStepName);
  batch.masks = scratch.masks.at_least(pool, std::bit_ceil(rows * (batch.capacity / 32)), kStepName);
  batch.table_rows = scratch.groups.at_least(pool, 4 * rows + segments + batch.anchor_count, kStepName);
  batch.nearest = batch.table_rows + rows;
  batch.places = batch.nearest + rows;
  batch.grouped = batch.places + rows;
  batch.owners = batch.grouped + rows;
  batch.group_sizes = batch.owners + segments;
}

/// Assigns to `batch` as many of the plan's rows, starting at `first`, as fit in `most` segments.
void choose_batch_rows(const DeviceRowPlan& plan, std::size_t first, std::uint32_t most, SoftmaxBatch& batch) {
  const std::span<const GiantRow> rest = std::span(plan.host_giants).subspan(first);
  batch.first_segment = rest.front().first_segment;
  const auto segments_through = [&](const GiantRow& row) {
    return row.first_segment + row.segments - batch.first_segment;
  };
  batch.row_count =
      static_cast<std::uint32_t>(std::ranges::upper_bound(rest, most, {}, segments_through) - rest.begin());
  batch.segment_count = segments_through(rest[batch.row_count - 1]);
  batch.rows = plan.giants.data() + first;
  batch.segments = plan.segments.data() + batch.first_segment;
}

}  // namespace

void CudaBackend::queue_softmax(const SoftmaxStep& step, std::span<const RowRange> ranges, float* sums) {
  check_softmax_step(step, ranges);
  const DeviceRowPlan& plan = sum_plan(pool_, stream_, buffer_as<RatingsBuffer>(step.ratings), ranges, kPullSegment);
  if (plan.giants.empty()) return;
  SoftmaxBatch batch = make_batch_inputs(step);
  const std::uint32_t most = softmax_batch_segments(batch.stride, batch.capacity);
  reserve_batch(pool_, softmax_, plan, most, batch);
  prepare_exponents(stream_, batch);
  for (std::size_t first = 0; first < plan.giants.size(); first += batch.row_count) {
    choose_batch_rows(plan, first, most, batch);
    if (sums != nullptr) batch.sums = sums + first * softmax_sum_floats(batch.rank);
    group_by_anchor(stream_, batch, buffer_as<NegativesBuffer>(step.negatives), buffer_as<TableBuffer>(step.target));
    sum_batch_positives(stream_, batch);
    sum_batch_negatives(stream_, batch);
    apply_gradients(stream_, batch);
  }
}

void CudaBackend::solve_ranges(const SoftmaxStep& step, std::span<const RowRange> ranges) {
  CONCERTO_CHECK(step.sums.empty(), "a softmax step over several ranges cannot have sums");
  queue_softmax(step, ranges, nullptr);
}

void CudaBackend::softmax_step(const SoftmaxStep& step) {
  if (step.sums.empty()) return queue_softmax(step, {&step.rows, 1}, nullptr);
  const std::size_t floats = softmax_sum_floats(buffer_as<TableBuffer>(step.fixed).shape.rank);
  CONCERTO_CHECK(step.sums.size() == step.rows.size() * floats, "the sums of a softmax step have the wrong length");
  float* const sums = systems_.at_least(pool_, step.sums.size(), kStepName);
  queue_softmax(step, {&step.rows, 1}, sums);
  copy_to_host(stream_, step.sums.data(), sums, step.sums.size_bytes());
}

}  // namespace concerto::cuda
