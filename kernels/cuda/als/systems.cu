// A row's system in two steps (SumStep, SystemsStep): what entries add to it, and solving it from what
// all of them add up to.
//
// Up to widest_system() the kernels of row_solver.cuh do both for giant rows already, whose segments are summed apart:
// here every row is one. They keep lower triangles, systems travel as upper ones (SystemLayout): a kernel each way
// turns them. Larger ranks go by the matrices of als_large_cholesky.cu (systems_large.cu). Systems are many times
// larger than rows, so they pass through device memory in batches.
#include <algorithm>

#include "concerto/base/error.hpp"

#include "als/nonnegative.hpp"
#include "als/rows/row_solver.cuh"
#include "als/systems.cuh"
#include "als/systems.hpp"
#include "compute/system_checks.hpp"
#include "core/preconditioner.hpp"
#include "core/row_terms.hpp"
#include "core/shadow.hpp"
#include "device/launch.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kBlock = 256;
constexpr const char* kWhat = "partial Gram matrices";

/// Adds the segments of each row in their order; a block a row. `partials` begin with those of segment `first_segment`.
__global__ void pack_systems(const GiantRow* rows, std::uint32_t first_segment, const float* partials, SystemLayout to,
                             float* systems) {
  const GiantRow row = rows[blockIdx.x];
  const std::uint64_t size = partial_floats(to.rank);
  const float* first = partials + (row.first_segment - first_segment) * size;
  const auto total = [&](std::uint64_t i) {
    float sum = 0.0F;
    for (std::uint32_t s = 0; s < row.segments; ++s) sum += first[s * size + i];
    return sum;
  };
  float* out = systems + blockIdx.x * to.floats();
  for (std::uint32_t r = threadIdx.x / 32; r < to.rank; r += blockDim.x / 32) {
    for (std::uint32_t c = r + threadIdx.x % 32; c < to.rank; c += 32) {
      out[upper_place(to.rank, r, c)] = total(packed_floats(c) + r);
    }
  }
  const std::uint64_t vectors = to.floats() - to.right();  // right side, s and q: in the same order
  for (std::uint64_t v = threadIdx.x; v < vectors; v += blockDim.x) {
    out[to.right() + v] = total(packed_floats(to.rank) + v);
  }
}

/// Systems as sums of a segment a row; a block a row.
__global__ void unpack_systems(const float* systems, SystemLayout from, float* partials) {
  const float* system = systems + blockIdx.x * from.floats();
  float* out = partials + blockIdx.x * partial_floats(from.rank);
  for (std::uint32_t r = threadIdx.x / 32; r < from.rank; r += blockDim.x / 32) {
    for (std::uint32_t c = threadIdx.x % 32; c <= r; c += 32) {
      out[packed_floats(r) + c] = system[upper_place(from.rank, c, r)];
    }
  }
  const std::uint64_t vectors = from.floats() - from.right();
  for (std::uint64_t v = threadIdx.x; v < 2 * from.rank + 1; v += blockDim.x) {
    out[packed_floats(from.rank) + v] = v < vectors ? system[from.right() + v] : 0.0F;
  }
}

__global__ void mirror_triangle(const float* upper, std::uint64_t rank, std::uint64_t stride, float* whole) {
  const std::uint64_t at = std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x;
  if (at >= stride * stride) return;
  const std::uint64_t r = at / stride;
  const std::uint64_t c = at % stride;
  whole[at] = r >= rank || c >= rank ? 0.0F : upper[r < c ? upper_place(rank, r, c) : upper_place(rank, c, r)];
}

/// What a step's systems are finished with. Rows are counted from the step's first.
SystemArguments target_arguments(const SystemsStep& step, TableBuffer& target, const RowTerms& terms,
                                 const DeviceArray<float>& gram) {
  const std::size_t first = step.rows.begin * target.stride;
  SystemArguments a;
  a.objective = step.objective;
  a.width = target.shape.rank;
  if (!gram.empty()) {
    a.gram = gram.data();
    a.gram_stride = target.stride;
    a.base = static_cast<float>(step.objective.base_weight());
  }
  a.penalties = terms.penalties.data();
  a.bias_divisors = step.objective.biases ? terms.bias_divisors.data() : nullptr;
  a.target = target.master.data() + first;
  a.target_shadow = target.shadow.empty() ? nullptr : target.shadow.data() + first;
  a.target_biases = target.biases.empty() ? nullptr : target.biases.data() + step.rows.begin;
  a.target_stride = target.stride;
  a.by_cholesky = step.inner == InnerSolver::kCholesky;
  a.momentum = static_cast<float>(step.momentum);
  return a;
}

}  // namespace

void unpack_gram(const Stream& stream, const float* upper, std::uint32_t rank, std::size_t stride, float* whole) {
  launch(stream, "mirror_triangle", mirror_triangle, {.grid_x = blocks_for(stride * stride, kBlock), .block = kBlock},
         upper, rank, stride, whole);
}

SystemRows::SystemRows(MemoryPool& pool, const Stream& stream, RowIndex first, std::span<const EntryIndex> its_counts,
                       RowIndex fixed_rows, const Objective& objective)
    : counts(its_counts.begin(), its_counts.end()), terms(make_row_terms(pool, stream, counts, fixed_rows, objective)) {
  std::vector<RowIndex> without;
  std::vector<GiantRow> with;
  for (RowIndex r = 0; r < counts.size(); ++r) {
    if (counts[r] == 0) {
      without.push_back(first + r);
    } else {
      with.push_back({r, r, 1});
    }
  }
  without_entries = DeviceArray<RowIndex>(pool, stream, without, kWhat);
  with_entries = DeviceArray<GiantRow>(pool, stream, with, kWhat);
}

std::uint32_t systems_at_a_time(std::uint32_t rank, std::uint32_t widest) noexcept {
  return rank > widest ? large_systems_at_a_time(rank) : most_partial_sums(rank);
}

void CudaBackend::sum_systems(const SumStep& step, std::span<float> systems) {
  const SystemLayout layout{buffer_as<TableBuffer>(step.fixed).shape.rank, step.objective.biases};
  CONCERTO_CHECK(step.rows.begin <= step.rows.end && step.rows.end <= buffer_as<RatingsBuffer>(step.ratings).rows,
                 "rows outside the ratings");
  CONCERTO_CHECK(systems.size() == step.rows.size() * layout.floats(), "sums of other rows than there is room for");
  check_system_rank(layout.rank);
  const std::uint32_t most = systems_at_a_time(layout.rank, widest_system(facts_));
  float* packed = systems_.at_least(pool_, std::min(step.rows.size(), most) * layout.floats(), kWhat);
  SumStep batch = step;
  for (RowIndex done = 0; done < step.rows.size(); done += batch.rows.size()) {
    batch.rows = {step.rows.begin + done, step.rows.begin + done + std::min(step.rows.size() - done, most)};
    sum_systems_into(batch, packed);
    copy_to_host(stream_, systems.data() + done * layout.floats(), packed,
                 batch.rows.size() * layout.floats() * sizeof(float));
  }
}

void CudaBackend::sum_systems_into(const SumStep& step, float* systems) {
  const auto& ratings = buffer_as<RatingsBuffer>(step.ratings);
  const auto& fixed = buffer_as<TableBuffer>(step.fixed);
  const SystemLayout layout{fixed.shape.rank, step.objective.biases};
  check_system_rank(layout.rank);
  const std::uint32_t widest = widest_system(facts_);
  const std::uint32_t most = systems_at_a_time(layout.rank, widest);
  if (layout.rank > widest) {
    for (RowIndex done = 0; done < step.rows.size(); done += most) {
      const RowIndex count = std::min(step.rows.size() - done, most);
      const RowIndex begin = step.rows.begin + done;
      sum_large_systems(pool_, stream_, ratings, fixed, step.objective, {begin, begin + count},
                        systems + done * layout.floats());
    }
    return;
  }
  const SystemArguments a = entry_arguments(ratings, fixed, step.objective);
  const DeviceRowPlan& rows = sum_plan(pool_, stream_, ratings, {&step.rows, 1}, kSegmentEntries);
  const std::vector<GiantBatch> batches = batch_giants(rows.host_giants, most);
  float* sums = partials_.at_least(pool_, most_segments(batches) * partial_floats(a.width), kWhat);
  for (const GiantBatch& batch : batches) {
    sum_segments(stream_, a, !fixed.shadow.empty(), has_equal_weights(ratings, step.objective),
                 rows.segments.data() + batch.first_segment, batch.segments, sums);
    launch(stream_, "pack_systems", pack_systems, {.grid_x = batch.giants, .block = kBlock},
           rows.giants.data() + batch.first_giant, batch.first_segment, sums, layout,
           systems + batch.first_giant * layout.floats());
  }
}

void CudaBackend::solve_systems(const SystemsStep& step) {
  check_systems(step, buffer_as<TableBuffer>(step.target).shape);
  const SystemRows rows(pool_, stream_, step.rows.begin, step.counts, step.fixed_rows, step.objective);
  solve_systems_from(step, rows, false);
  finish();
}

void CudaBackend::solve_systems_from(const SystemsStep& step, const SystemRows& rows, bool is_on_device) {
  auto& target = buffer_as<TableBuffer>(step.target);
  const SystemLayout layout{target.shape.rank, step.objective.biases};
  const auto on_device = [&](std::span<const float> values) -> const float* {
    if (is_on_device) return values.data();
    float* const copy = systems_.at_least(pool_, values.size(), kWhat);
    upload(values, copy);
    return copy;
  };
  clear_rows(stream_, rows.without_entries, target);
  DeviceArray<float> gram(pool_, step.objective.is_implicit() ? target.stride * target.stride : 0, kWhat);
  if (!gram.empty()) unpack_gram(stream_, on_device(step.gram), layout.rank, target.stride, gram.data());
  SystemArguments a = target_arguments(step, target, rows.terms, gram);
  const DeviceArray<float> inverse = invert_preconditioner(pool_, stream_, gram.data(), target.stride, step.variant);
  a.cg = {step, rows.terms.counts.data(), inverse.data(), target.stride};
  const std::uint32_t widest = widest_system(facts_);
  const std::uint32_t most = std::min(step.rows.size(), systems_at_a_time(layout.rank, widest));
  float* sums = layout.rank > widest ? nullptr : partials_.at_least(pool_, most * partial_floats(a.width), kWhat);
  if (a.by_cholesky) {
    a.failed_row = results_.reserve<std::uint32_t>(
        1, [first = step.rows.begin, counts = rows.counts, objective = step.objective](auto complement) {
          const RowIndex row = ~complement.front();
          if (row != kNoRow) throw not_positive_definite(RowSystem::kRow, first + row, counts[row], objective);
        });
  }
  const GiantRow* next = rows.with_entries.data();
  for (RowIndex done = 0; done < step.rows.size(); done += most) {
    const RowRange batch{done, std::min(step.rows.size(), done + most)};
    const float* systems = on_device(step.systems.subspan(done * layout.floats(), batch.size() * layout.floats()));
    if (step.objective.nonnegative) {
      solve_nonnegative_rows(stream_, a, batch, systems);
      continue;
    }
    if (layout.rank > widest) {
      solve_large_systems(pool_, stream_, a, step.counts, batch, systems);
      continue;
    }
    const auto solved =
        static_cast<std::uint32_t>(batch.size() - std::ranges::count(step.counts.subspan(done, batch.size()), 0U));
    if (solved == 0) continue;
    launch(stream_, "unpack_systems", unpack_systems, {.grid_x = batch.size(), .block = kBlock}, systems, layout, sums);
    solve_summed_rows(stream_, a, std::exchange(next, next + solved), solved, batch.begin, sums);
  }
  if (step.objective.nonnegative) clear_rows(stream_, rows.without_entries, target);
}

}  // namespace concerto::cuda
