// Steps of the solvers (see solver_steps.hpp).
#include "train/solver_steps.hpp"

#include <algorithm>

#include "compute/device.hpp"

namespace concerto {
namespace {

WorkModel als_work(const TrainOptions& options) {
  const double rank = options.rank;
  if (options.inner == InnerSolver::kCholesky) return {rank * rank, rank * rank * rank / 3.0};
  const double passes = options.cg_steps + 1.0;
  return {4.0 * rank * passes, options.objective.is_implicit() ? 2.0 * rank * rank * passes : rank * passes};
}

WorkModel subspace_work(const TrainOptions& options) {
  const double rank = options.rank;
  const double slice = std::min(options.slice, options.rank);
  return {rank * slice, rank * slice * slice / 3.0 + (options.objective.is_implicit() ? rank * rank : 0.0)};
}

SubspaceStep subspace_step(const TrainOptions& options, const Objective& objective, const HalfSweep& sweep,
                           RowRange rows) {
  return {.ratings = sweep.ratings,
          .fixed = sweep.fixed,
          .gram = sweep.gram,
          .target = sweep.target,
          .rows = rows,
          .objective = objective,
          .slice = options.slice};
}

}  // namespace

SolveStep als_step(const TrainOptions& options, const Objective& objective, const HalfSweep& sweep, RowRange rows,
                   double momentum) {
  return {.ratings = sweep.ratings,
          .fixed = sweep.fixed,
          .gram = sweep.gram,
          .target = sweep.target,
          .rows = rows,
          .objective = objective,
          .inner = options.inner,
          .cg_steps = options.cg_steps,
          .momentum = momentum,
          .cg_tolerance = options.cg_tolerance,
          .is_of_half_sweep = sweep.has_one_gram};
}

SoftmaxStep softmax_step(const HalfSweep& sweep, RowRange rows) {
  return dynamic_cast<const SoftmaxSweep&>(*sweep.gram).step(sweep.ratings, sweep.fixed, sweep.target, rows);
}

WorkModel work_of(const TrainOptions& options) {
  switch (options.solver) {
    case SolverKind::kAls:
      return als_work(options);
    case SolverKind::kSubspace:
      return subspace_work(options);
    case SolverKind::kSoftmax:
      return {4.0 * options.rank, 0.5 * options.rank * options.negatives};  // Dense products are several times faster.
    case SolverKind::kSgd:
      break;
  }
  return {1.0, 1.0};  // a row's state is loaded and stored once a pass, about what an update costs
}

double accelerating_momentum(const TrainOptions& options, std::uint32_t epoch) {
  // The first epoch leaves drawn values behind: its step has no direction worth following.
  if (!options.accelerate || options.solver != SolverKind::kAls || epoch == 1) return 0.0;
  // The error that is left after more epochs falls more slowly, and takes more. Toward the end, overshoots must die
  // out.
  return std::min({0.2 + 0.05 * epoch, 0.75, 0.2 * (options.epochs - epoch)});
}

TrainOptions exact_solver(TrainOptions options) {
  if (options.solver == SolverKind::kSoftmax) return options;
  options.solver = SolverKind::kAls;
  // Without a penalty, which sgd can do without, a short row's system is singular.
  const bool can_factor = options.rank <= kMaxCholeskyRank && options.objective.regularization > 0.0;
  options.inner = can_factor ? InnerSolver::kCholesky : InnerSolver::kCg;
  options.cg_steps = 64;
  options.cg_tolerance = 1e-3;
  return options;
}

std::unique_ptr<Buffer> prepare_sweep(Backend& backend, const TrainOptions& options, const FixedSide& fixed,
                                      std::uint32_t epoch) {
  if (options.solver == SolverKind::kSoftmax) return std::make_unique<SoftmaxSweep>(backend, options, fixed, epoch);
  if (options.solver == SolverKind::kAls) return backend.prepare_fixed(*fixed.table, options.objective);
  return options.objective.needs_gram() ? backend.gram(*fixed.table) : nullptr;
}

FixedSide whole_side(const Dataset& data, Side side, const Buffer& table) {
  return {&table, side, data.lengths(side), data.lengths(side == Side::kUsers ? Side::kItems : Side::kUsers).rows};
}

void solve_rows(Backend& backend, const TrainOptions& options, const Objective& objective, const HalfSweep& sweep,
                RowRange rows, double momentum) {
  if (options.solver == SolverKind::kSoftmax) {
    backend.softmax_step(softmax_step(sweep, rows));
  } else if (options.solver == SolverKind::kSubspace) {
    backend.solve_slices(subspace_step(options, objective, sweep, rows));
  } else {
    backend.solve_rows(als_step(options, objective, sweep, rows, momentum));
  }
}

void queue_rows(Backend& backend, const TrainOptions& options, const Objective& objective, const HalfSweep& sweep,
                std::span<const RowRange> ranges, double momentum) {
  Device* const device = device_of(backend);
  if (device == nullptr) {
    for (const RowRange rows : ranges) solve_rows(backend, options, objective, sweep, rows, momentum);
  } else if (options.solver == SolverKind::kSoftmax) {
    device->solve_ranges(softmax_step(sweep, {}), ranges);
  } else if (options.solver == SolverKind::kSubspace) {
    device->solve_ranges(subspace_step(options, objective, sweep, {}), ranges);
  } else {
    device->solve_ranges(als_step(options, objective, sweep, {}, momentum), ranges);
  }
}

SgdStep sgd_step(const TrainOptions& options, const Objective& objective, std::uint32_t epoch, std::uint32_t grid,
                 std::uint32_t grids, const SgdBuffers& buffers) {
  SgdStep step;
  step.grid = buffers.grid;
  step.users = buffers.users;
  step.items = buffers.items;
  step.objective = objective;
  step.epoch = (epoch - 1) * grids + grid;
  step.rate = options.learning_rate / (1.0 + options.decay * (epoch - 1));
  step.nonnegative = options.nonnegative;
  step.seed = options.seed;
  step.value_scale = options.value_scale;
  return step;
}

}  // namespace concerto
