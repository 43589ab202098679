// The two products of a conjugate gradient step for rows whose interactions are spread over workers (see
// `ProductForm`).
//
// Long rows are split into segments of a fixed length, whose sums are added in order. All threads can then share the
// work for a popular item, and the result does not depend on the number of threads.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "als/products.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <algorithm>
#include <vector>

#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "als/entry_pass.hpp"
#include "core/dense-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// Multiplies `count` unpadded vectors by `matrix`. The rows of `products` are padded like those of `matrix`.
void multiply_vector_batch(std::size_t count, const float* vectors, const FactorTable& matrix, float* products) {
  const std::size_t width = matrix.stride();
  multiply_rows(count, vectors, matrix.rank(), matrix.rank(), matrix.data(), width, width, products, width);
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

#include "als/cg_long_rows.hpp"
#include "compute/system_checks.hpp"
#include "core/cpu_backend.hpp"

namespace concerto::cpu {
namespace {

HWY_EXPORT(multiply_vector_batch);

constexpr EntryIndex kSegmentEntries = 4096;

struct Segment {
  std::size_t row = 0;  ///< The row's index, relative to the first row of the step.
  EntryIndex begin = 0;
  EntryIndex end = 0;
  /// 0 for a row's first segment. Otherwise, the 1-based index of the segment's temporary sums.
  std::size_t spare = 0;
};

/// The maximum number of segments in a task. A task processes them in one pass, so that it can prefetch across them.
constexpr std::size_t kSegmentsPerTask = 32;

/// Returns the `EntryPiece` that describes a segment. It points to `vector` and `sums` directly, or to three padded
/// rows in `scratch` if the rank is less than the width. A row that has finished its steps has a zero vector, and gets
/// no interactions to process.
EntryPiece make_segment_piece(const RowStep& step, ProductForm form, const Segment& segment, const float* vector,
                              std::span<float> sums, float* scratch) {
  const bool is_idle =
      form != ProductForm::kResidual && std::all_of(vector, vector + step.rank, [](float x) { return x == 0.0F; });
  const EntryIndex begin = is_idle ? segment.end : segment.begin;
  if (step.rank == step.width) {
    std::ranges::fill(sums, 0.0F);
    return {begin, segment.end, vector, sums.data(), sums.data() + std::min(sums.size(), step.width)};
  }
  std::fill(std::copy_n(vector, step.rank, scratch), scratch + 3 * step.width, 0.0F);
  return {begin, segment.end, scratch, scratch + step.width, scratch + 2 * step.width};
}

void write_sums(const RowStep& step, ProductForm form, const EntryPiece& piece, std::span<float> sums) {
  const bool has_biases = form == ProductForm::kResidual && step.objective.biases;
  if (has_biases || form == ProductForm::kCurvature) sums.back() = static_cast<float>(piece.number);
  if (step.rank == step.width || form == ProductForm::kCurvature) return;
  std::copy_n(piece.sum, step.rank, sums.begin());
  if (has_biases) std::copy_n(piece.plain_sum, step.rank, &sums[step.rank]);
}

/// Segments that one thread processes in one pass.
struct Task {
  std::span<const Segment> segments;
  bool shares_reads = false;  ///< Whether they name the same fixed rows so often that they should advance together.
};

/// Reorders `segments`. Those of dense rows come first, and are divided among few tasks by their first columns.
std::vector<Task> make_tasks(const RowStep& step, RowIndex first_row, std::span<Segment> segments, unsigned threads) {
  constexpr RowIndex kOneInDense = 512;
  constexpr std::size_t kCachedFloats = std::size_t{1} << 20U;
  const auto is_dense = [&](const Segment& segment) {
    return step.fixed_rows * step.width > kCachedFloats &&
           step.ratings.count(first_row + static_cast<RowIndex>(segment.row)) > step.fixed_rows / kOneInDense;
  };
  const std::span<Segment> sparse = std::ranges::stable_partition(segments, is_dense);
  const std::span<Segment> dense = segments.first(segments.size() - sparse.size());
  std::ranges::stable_sort(dense, {}, [&](const Segment& segment) { return step.ratings.columns[segment.begin]; });
  std::vector<Task> tasks;
  const auto divide = [&](std::span<const Segment> rest, EntryIndex entries, std::size_t most, bool shares_reads) {
    while (!rest.empty()) {
      std::size_t count = 0;
      for (EntryIndex sum = 0; count < std::min(most, rest.size()) && sum < entries; ++count)
        sum += rest[count].end - rest[count].begin;
      tasks.push_back({rest.first(count), shares_reads});
      rest = rest.subspan(count);
    }
  };
  EntryIndex dense_entries = 0;
  for (const Segment& segment : dense) dense_entries += segment.end - segment.begin;
  divide(dense, dense_entries / (2 * threads - 1) + 1, dense.size(), true);
  divide(sparse, kSegmentEntries, kSegmentsPerTask, false);
  return tasks;
}

}  // namespace

void CpuBackend::sum_products(const ProductStep& step, std::span<float> sums) {
  const RowStep view = make_sum_step({step.ratings, step.fixed, step.rows, step.objective});
  check_products(step, view.ratings.rows, view.rank, sums);
  const std::size_t floats = product_floats(step.form, view.rank, step.objective.biases);
  std::vector<Segment> segments;
  segments.reserve(step.rows.size());
  std::size_t spares = 0;
  for (RowIndex r = step.rows.begin; r < step.rows.end; ++r) {
    const EntryIndex first = view.ratings.offsets[r];
    const EntryIndex end = view.ratings.offsets[r + 1];
    if (first == end) std::ranges::fill(sums.subspan((r - step.rows.begin) * floats, floats), 0.0F);
    for (EntryIndex begin = first; begin < end; begin += kSegmentEntries) {
      segments.push_back(
          {r - step.rows.begin, begin, std::min(end, begin + kSegmentEntries), begin == first ? 0 : ++spares});
    }
  }
  std::vector<Segment> reordered = segments;
  const std::vector<Task> tasks = make_tasks(view, step.rows.begin, reordered, pool_.size());
  std::vector<float> spare_sums(spares * floats);
  const auto sums_of = [&](const Segment& segment) {
    return segment.spare == 0 ? sums.subspan(segment.row * floats, floats)
                              : std::span(spare_sums).subspan((segment.spare - 1) * floats, floats);
  };
  std::vector<AlignedVector<float>> scratch(pool_.size());
  const std::size_t padded_floats = view.rank == view.width ? 0 : 3 * view.width;
  pool_.parallel_for(tasks.size(), 1, [&](std::size_t task, std::size_t, unsigned worker) {
    const auto& [own, shares_reads] = tasks[task];
    scratch[worker].resize(own.size() * padded_floats);
    std::vector<EntryPiece> pieces(own.size());
    for (std::size_t k = 0; k < own.size(); ++k)
      pieces[k] = make_segment_piece(view, step.form, own[k], &step.vectors[own[k].row * view.rank], sums_of(own[k]),
                                     scratch[worker].data() + k * padded_floats);
    shares_reads ? pass_by_column_ranges(view, step.form, pieces) : pass_over_entries(view, step.form, pieces);
    for (std::size_t k = 0; k < own.size(); ++k) write_sums(view, step.form, pieces[k], sums_of(own[k]));
  });
  for (const Segment& segment : segments) {
    for (std::size_t c = 0; segment.spare > 0 && c < floats; ++c) {
      sums[segment.row * floats + c] += spare_sums[(segment.spare - 1) * floats + c];
    }
  }
}

void CpuBackend::multiply_vectors(std::span<const float> matrix, std::uint32_t rank, std::span<const float> vectors,
                                  std::span<float> products) {
  constexpr RowIndex kVectorsOfTask = 48;
  if (rank == 0) return;
  FactorTable padded({rank, rank, false});
  for (RowIndex r = 0; r < rank; ++r)
    std::ranges::copy(matrix.subspan(std::size_t{r} * rank, rank), padded.row(r).begin());
  pool_.parallel_for(vectors.size() / rank, kVectorsOfTask, [&](std::size_t begin, std::size_t end, unsigned) {
    FactorTable some = FactorTable::for_overwrite({static_cast<RowIndex>(end - begin), rank, false});
    HWY_DYNAMIC_DISPATCH(multiply_vector_batch)(some.rows(), &vectors[begin * rank], padded, some.data());
    for (RowIndex r = 0; r < some.rows(); ++r) std::ranges::copy(some.row(r), &products[(begin + r) * rank]);
  });
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
