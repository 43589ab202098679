// A row's system in two steps (SumStep, SystemsStep): what entries add to it, to host memory, and solving it from what
// all of them add up to.
//
// Up to widest_system() the kernels of row_solver.cuh do both for giant rows already, whose segments are summed apart:
// here every row is one. They keep lower triangles, systems travel as upper ones (SystemLayout): a kernel each way
// turns them. Larger ranks go by the matrices of als_large_cholesky.cu (systems_large.cu). Systems are many times
// larger than rows, so they pass through device memory in batches.
#include <optional>

#include "concerto/base/error.hpp"
#include "concerto/compute/system_checks.hpp"

#include "als/rows/failed_row.hpp"
#include "als/rows/row_solver.cuh"
#include "als/systems.cuh"
#include "als/systems.hpp"
#include "core/row_terms.hpp"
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

/// Y^T Y, both triangles, stride x stride.
DeviceArray<float> upload_gram(MemoryPool& pool, const Stream& stream, std::span<const float> upper, std::uint32_t rank,
                               std::size_t stride) {
  std::vector<float> whole(stride * stride);
  for (std::uint32_t r = 0; r < rank; ++r) {
    for (std::uint32_t c = r; c < rank; ++c) {
      whole[r * stride + c] = whole[c * stride + r] = upper[upper_place(rank, r, c)];
    }
  }
  return {pool, stream, whole, kWhat};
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
  a.cg_steps = step.cg_steps;
  a.cg_tolerance = static_cast<float>(step.cg_tolerance);
  a.momentum = static_cast<float>(step.momentum);
  return a;
}

/// Solves the rows of a batch that have entries, up to widest_system().
void solve_batch(MemoryPool& pool, const Stream& stream, const SystemArguments& a, std::span<const EntryIndex> counts,
                 RowRange batch, const SystemLayout& layout, const float* systems, float* sums) {
  std::vector<GiantRow> rows;
  for (RowIndex r = batch.begin; r < batch.end; ++r) {
    if (counts[r] > 0) rows.push_back({r, r - batch.begin, 1});
  }
  if (rows.empty()) return;
  const DeviceArray<GiantRow> on_device(pool, stream, rows, kWhat);
  launch(stream, "unpack_systems", unpack_systems, {.grid_x = batch.size(), .block = kBlock}, systems, layout, sums);
  solve_summed_rows(stream, a, on_device.data(), static_cast<std::uint32_t>(rows.size()), 0, sums);
}

}  // namespace

std::uint32_t systems_at_a_time(std::uint32_t rank, std::uint32_t widest) noexcept {
  return rank > widest ? large_systems_at_a_time(rank) : most_partial_sums(rank);
}

void CudaBackend::sum_systems(const SumStep& step, std::span<float> systems) {
  const auto& ratings = buffer_as<RatingsBuffer>(step.ratings);
  const auto& fixed = buffer_as<TableBuffer>(step.fixed);
  const SystemLayout layout{fixed.shape.rank, step.objective.biases};
  CONCERTO_CHECK(step.rows.begin <= step.rows.end && step.rows.end <= ratings.rows, "rows outside the ratings");
  CONCERTO_CHECK(systems.size() == step.rows.size() * layout.floats(), "sums of other rows than there is room for");
  check_system_rank(layout.rank);
  const auto send = [&](std::size_t first, const float* packed, std::size_t count) {
    copy_to_host(stream_, systems.data() + first * layout.floats(), packed, count * layout.floats() * sizeof(float));
  };
  const std::uint32_t widest = widest_system(facts_);
  const std::uint32_t most = systems_at_a_time(layout.rank, widest);
  float* packed = systems_.at_least(pool_, std::min(step.rows.size(), most) * layout.floats(), kWhat);
  if (layout.rank > widest) {
    for (RowIndex done = 0; done < step.rows.size(); done += most) {
      const RowIndex count = std::min(step.rows.size() - done, most);
      const RowIndex begin = step.rows.begin + done;
      sum_large_systems(pool_, stream_, ratings, fixed, step.objective, {begin, begin + count}, packed);
      send(done, packed, count);
    }
  } else {
    const SystemArguments a = entry_arguments(ratings, fixed, step.objective);
    const RowPlan plan = plan_sums(ratings.host_offsets, step.rows, kSegmentEntries);
    const DeviceRowPlan rows(pool_, stream_, plan);
    const std::vector<GiantBatch> batches = batch_giants(plan.giants, most);
    float* sums = partials_.at_least(pool_, most_segments(batches) * partial_floats(a.width), kWhat);
    for (const GiantBatch& batch : batches) {
      sum_segments(stream_, a, !fixed.shadow.empty(), has_equal_weights(ratings, step.objective),
                   rows.segments.data() + batch.first_segment, batch.segments, sums);
      launch(stream_, "pack_systems", pack_systems, {.grid_x = batch.giants, .block = kBlock},
             rows.giants.data() + batch.first_giant, batch.first_segment, sums, layout, packed);
      send(batch.first_giant, packed, batch.giants);
    }
  }
  stream_.wait();
}

void CudaBackend::solve_systems(const SystemsStep& step) {
  auto& target = buffer_as<TableBuffer>(step.target);
  check_systems(step, target.shape);
  const SystemLayout layout{target.shape.rank, step.objective.biases};
  std::vector<RowIndex> without;
  for (RowIndex r = step.rows.begin; r < step.rows.end; ++r) {
    if (step.counts[r - step.rows.begin] == 0) without.push_back(r);
  }
  clear_rows(stream_, DeviceArray<RowIndex>(pool_, stream_, without, kWhat), target);
  const RowTerms terms = make_row_terms(pool_, stream_, step.counts, step.fixed_rows, step.objective);
  DeviceArray<float> gram;
  if (step.objective.is_implicit()) gram = upload_gram(pool_, stream_, step.gram, layout.rank, target.stride);
  SystemArguments a = target_arguments(step, target, terms, gram);
  std::optional<FailedRow> failed;
  if (a.by_cholesky) a.failed_row = failed.emplace(pool_, stream_).device();

  const std::uint32_t widest = widest_system(facts_);
  const std::uint32_t most = std::min(step.rows.size(), systems_at_a_time(layout.rank, widest));
  float* systems = systems_.at_least(pool_, most * layout.floats(), kWhat);
  float* sums = layout.rank > widest ? nullptr : partials_.at_least(pool_, most * partial_floats(a.width), kWhat);
  for (RowIndex done = 0; done < step.rows.size(); done += most) {
    const RowRange batch{done, std::min(step.rows.size(), done + most)};
    uploads_.copy(stream_, systems, step.systems.data() + done * layout.floats(),
                  batch.size() * layout.floats() * sizeof(float));
    if (layout.rank > widest) {
      solve_large_systems(pool_, stream_, a, step.counts, batch, systems);
    } else {
      solve_batch(pool_, stream_, a, step.counts, batch, layout, systems, sums);
    }
  }
  if (!failed) return;
  const RowIndex row = failed->wait(stream_);
  if (row == kNoRow) return;
  throw not_positive_definite(RowSystem::kRow, step.rows.begin + row, step.counts[row], step.objective);
}

}  // namespace concerto::cuda
