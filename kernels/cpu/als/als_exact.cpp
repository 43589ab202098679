// Chooses the linear system for each row, and groups the systems into batches (see als_exact.hpp). Each thread queues
// rows until it has a full batch of systems of the same size. A row's result does not depend on the other rows.
#include "als/als_exact.hpp"

#include <algorithm>
#include <cmath>
#include <memory>
#include <span>
#include <vector>

#include "als/row_work.hpp"
#include "compute/row_errors.hpp"

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "als/als_exact.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "als/batched_cholesky-inl.h"
#include "als/cholesky-inl.h"
#include "als/nonnegative-inl.h"
#include "als/rows-inl.h"
#include "als/short_rows-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

static_assert(kMaxBatchedSize < 128, "batches take rows that are as far apart as they are long");

/// Queues and solves rows. Each thread has its own instance.
class ExactSolver {
 public:
  ExactSolver(const RowStep& step, const RotatedFactors* turned)
      : step_(step), short_rows_(step, turned), nonnegative_(step), waiting_(step.width / WoodburySolver::kSizeStep) {
    allocate_system(scratch_, step);
  }

  void add(RowIndex row) {
    if (step_.counted(row) == 0.0) return clear_row(step_, row);
    const std::size_t size = step_.objective.nonnegative ? 0 : short_rows_.system_size(row);
    if (size == 0) return queue_full_system(row);
    std::vector<RowIndex>& rows = waiting_[size / WoodburySolver::kSizeStep];
    rows.push_back(row);
    if (rows.size() == systems_per_batch(size)) solve_short_systems(size);
  }

  /// Solves the rows that are still queued.
  void finish() {
    for (std::size_t size = WoodburySolver::kSizeStep; size < step_.width; size += WoodburySolver::kSizeStep)
      solve_short_systems(size);
    solve_full_systems();
  }

 private:
  struct QueuedSystem {
    RowIndex row = 0;
    BiasSums bias;
  };

  static constexpr std::size_t systems_per_batch(std::size_t size) { return size <= kMaxBatchedSize ? kGroup : 1; }
  /// Returns the floats reserved for one system: a matrix, two vectors, and a cache line of padding that maps the
  /// systems of a batch to different cache sets.
  static constexpr std::size_t system_floats(std::size_t size) { return (size + 2) * system_step(size) + kLineFloats; }
  static float* ensure_size(AlignedVector<float>& memory, std::size_t count) {
    if (memory.size() < count) memory.resize(count);
    return memory.data();
  }
  [[nodiscard]] bool is_finite(const float* x) const { return dot(x, scratch_.zero_row.data(), step_.width) == 0.0F; }

  /// Solves `systems_per_batch(size)` systems in place. The layout is as in `SystemBatch::solve`, but with a row stride
  /// of `system_step(size)`. If a matrix is not positive definite, its first solution contains NaN.
  HWY_NOINLINE void solve(float* systems, std::size_t size, std::size_t sides) {
    if (size <= kMaxBatchedSize) {
      return SystemBatch(ensure_size(batch_, SystemBatch::required_floats(size, sides)), size, sides)
          .solve(systems, system_floats(size));
    }
    const std::size_t apart = system_step(size);
    if (!factor(systems, size, apart, scratch_.inverses.data())) return fill(systems + size * apart, size, NAN);
    for (std::size_t side = 0; side < sides; ++side) {
      solve_factored(systems, size, apart, scratch_.inverses.data(), systems + (size + side) * apart);
    }
  }

  void solve_short_systems(std::size_t size) {
    std::vector<RowIndex>& rows = waiting_[size / WoodburySolver::kSizeStep];
    if (rows.empty()) return;
    float* systems = ensure_size(short_systems_, systems_per_batch(size) * system_floats(size));
    for (std::size_t u = 0; u < rows.size(); ++u)
      short_rows_.build_system(u, rows[u], size, systems + u * system_floats(size));
    solve(systems, size, short_rows_.right_side_count());
    float biases[kGroup] = {};
    const float* x = short_rows_.recover_factors(rows, size, systems, system_floats(size), biases);
    for (std::size_t u = 0; u < rows.size(); ++u, x += step_.width) {
      is_finite(x) ? store_row(step_, rows[u], x, biases[u]) : queue_full_system(rows[u]);
    }
    rows.clear();
  }

  /// Initializes the upper triangle of `system` to base * Y^T Y, or to zero without a Gram matrix. SIMD vectors that
  /// cross the diagonal are written in full.
  void init_system(float* system) const {
    const Tag d;
    const std::size_t width = step_.width;
    const Vec base = hn::Set(d, static_cast<float>(step_.objective.base_weight()));
    for (std::size_t i = 0; i < width; ++i, system += system_step(width)) {
      const float* from = step_.gram == nullptr ? scratch_.zero_row.data() : step_.gram + i * width;
      for (std::size_t j = i / kLanes * kLanes; j < width; j += kLanes) {
        hn::Store(hn::Mul(base, hn::Load(d, from + j)), d, system + j);
      }
    }
  }

  /// Builds and queues the normal equations of a row: the matrix, the right side and, with biases, the sum of the fixed
  /// rows. Solves the queued systems if the batch is full. Non-negative systems are solved at once.
  HWY_NOINLINE void queue_full_system(RowIndex row) {
    const std::size_t width = step_.width;
    const std::size_t apart = system_step(width);
    float* system = ensure_size(scratch_.system, systems_per_batch(width) * system_floats(width)) +
                    queued_systems_.size() * system_floats(width);
    float* right = system + width * apart;
    float* sum = step_.target_biases != nullptr ? right + apart : nullptr;
    BiasSums bias;
    init_system(system);
    fill(right, 2 * apart, 0.0F);
    bias.residuals = add_entries(step_, row, scratch_, system, right, sum);
    const double counted = step_.counted(row);
    if (sum != nullptr) {
      bias.weight = counted + step_.objective.bias_penalty(counted);
      add_outer_products(1, sum, sum, width, width, static_cast<float>(-1.0 / bias.weight), system, apart);
      scale_add(static_cast<float>(-bias.residuals / bias.weight), sum, 1.0F, right, width);
    }
    const auto penalty = static_cast<float>(step_.objective.penalty(counted, step_.penalized_rows));
    for (std::size_t i = 0; i < step_.rank; ++i) system[i * apart + i] += penalty;
    for (std::size_t i = step_.rank; i < width; ++i) system[i * apart + i] = 1.0F;
    queued_systems_.push_back({row, bias});
    if (queued_systems_.size() == systems_per_batch(width) || step_.objective.nonnegative) solve_full_systems();
  }

  void solve_full_systems() {
    if (queued_systems_.empty()) return;
    const std::size_t width = step_.width;
    float* const first = scratch_.system.data();
    if (step_.objective.nonnegative) {
      nonnegative_.solve(first, first + width * system_step(width), step_.target + queued_systems_.front().row * width);
    } else {
      solve(first, width, 1);
    }
    for (std::size_t u = 0; u < queued_systems_.size(); ++u) {
      const auto& [row, bias] = queued_systems_[u];
      const float* x = scratch_.system.data() + u * system_floats(width) + width * system_step(width);
      if (!is_finite(x)) throw not_positive_definite(RowSystem::kRow, row, step_.ratings.count(row), step_.objective);
      store_row(step_, row, x,
                static_cast<float>((bias.residuals - dot(x + system_step(width), x, width)) / bias.weight));
    }
    queued_systems_.clear();
  }

  const RowStep& step_;
  WoodburySolver short_rows_;
  NonnegativeSolver nonnegative_;
  std::vector<std::vector<RowIndex>> waiting_;  ///< Queued short rows, grouped by the size of their systems.
  std::vector<QueuedSystem> queued_systems_;    ///< Queued rows whose full-size systems are in `scratch_`.
  RowScratch scratch_;
  AlignedVector<float> short_systems_;
  AlignedVector<float> batch_;
};

/// Solves the rows of all `runs`. Each thread keeps its solver from one run to the next, so that its batches stay full.
void solve_ranges_exactly(ThreadPool& pool, const RowStep& step, const RotatedFactors* turned,
                          std::span<const RowRange> runs) {
  std::vector<std::unique_ptr<ExactSolver>> solvers(pool.size());
  pool.parallel_for(runs.size(), 1, [&](std::size_t run, std::size_t, unsigned worker) HWY_ATTR {
    if (!solvers[worker]) solvers[worker] = std::make_unique<ExactSolver>(step, turned);
    for (RowIndex row = runs[run].begin; row < runs[run].end; ++row) solvers[worker]->add(row);
  });
  pool.parallel_for(solvers.size(), 1, [&](std::size_t k, std::size_t, unsigned) HWY_ATTR {
    if (solvers[k]) solvers[k]->finish();
    solvers[k].reset();
  });
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

namespace concerto::cpu {

HWY_EXPORT(solve_ranges_exactly);

void solve_rows_exactly(ThreadPool& pool, const RowStep& step, RowRange rows, const RotatedFactors* turned) {
  const double per_row = 8.0 + static_cast<double>(step.width) / 4.0;  // The cost is in units of one interaction.
  const std::vector<RowRange> runs = schedule_rows(step.ratings, rows, {1.0, per_row}, pool.size());
  HWY_DYNAMIC_DISPATCH(solve_ranges_exactly)(pool, step, turned, runs);
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
