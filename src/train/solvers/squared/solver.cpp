// Implements the sweeps of ALS and iALS++, and their cost models.
#include "train/solvers/squared/solver.hpp"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "train/solvers/squared/summed_solve.hpp"
#include "train/solvers/tile_solver.hpp"
#include "train/sums/packed_gram.hpp"

namespace concerto {
namespace {

/// Estimates the fraction and the mean length of the nonempty rows that have at most `rank` interactions. It samples
/// evenly spaced runs of rows, so that it reads few pages of a large file.
ShortRows sample_short_rows(const RowLengths& lengths, std::uint32_t rank) {
  constexpr std::uint64_t kRuns = 64;
  constexpr std::uint64_t kRowsOfRun = 64;
  if (lengths.offsets.empty() || lengths.rows < kRuns * kRowsOfRun) return {};
  double rows = 0.0;
  double entries = 0.0;
  for (std::uint64_t k = 0; k < kRuns * kRowsOfRun; ++k) {
    const EntryIndex length =
        lengths.count(static_cast<RowIndex>(k / kRowsOfRun * lengths.rows / kRuns + k % kRowsOfRun));
    if (length == 0 || length > rank) continue;
    rows += 1.0;
    entries += static_cast<double>(length);
  }
  return {lengths.rows, rows / (kRuns * kRowsOfRun), entries / std::max(rows, 1.0)};
}

class SquaredSweep final : public RowSweep {
 public:
  SquaredSweep(Backend& backend, TrainOptions options, const FixedSide& fixed, const CgVariant& variant)
      : backend_(backend), options_(std::move(options)), fixed_(fixed), variant_(variant) {
    if (!fixed.gram.empty()) {
      gram_ = backend.prepare_part(*fixed.table, options_.rank, fixed.gram);
    } else if (options_.solver == SolverKind::kAls) {
      gram_ = backend.prepare_fixed(*fixed.table, options_.objective);
    } else if (options_.objective.needs_gram()) {
      gram_ = backend.gram(*fixed.table);
    }
  }

  void solve(const MovedSide& moved, std::span<const RowRange> ranges) override {
    const bool is_training = moved.effort == SolveMode::kEpoch;
    if (is_training && options_.solver == SolverKind::kSubspace) return solve_slices(moved, ranges);
    SolveStep step{.ratings = moved.ratings,
                   .fixed = fixed_.table,
                   .gram = gram_.get(),
                   .target = moved.table,
                   .rows = {},
                   .objective = options_.objective,
                   .inner = options_.inner,
                   .cg_steps = options_.cg_steps,
                   .momentum = moved.momentum,
                   .cg_tolerance = options_.cg_tolerance,
                   .is_of_half_sweep = moved.is_whole_sweep,
                   .prior = moved.prior,
                   .variant = is_training ? variant_ : CgVariant(),
                   .losses = moved.losses,
                   .short_rows = short_rows_,
                   .fixed_rows = penalized_rows()};
    if (!is_training) choose_inner_solver(moved.effort == SolveMode::kFromScratch, step);
    const bool needs_sums = moved.absent != nullptr || (step.prior != nullptr && !backend_.takes_prior(step));
    if (is_training && device_ != nullptr && !needs_sums)
      return device_->solve_ranges(step, ranges, moved.device_prior);
    for (const RowRange rows : ranges) {
      step.rows = rows;
      needs_sums ? solve_summed(step, moved) : backend_.solve_rows(step);
    }
  }

 private:
  [[nodiscard]] RowIndex penalized_rows() const { return fixed_.lengths.rows - fixed_.cold_rows; }

  void choose_inner_solver(bool is_exact, SolveStep& step) const {
    // Without a penalty, the system of a short row is singular.
    const bool can_factor = options_.rank <= kMaxCholeskyRank && step.objective.regularization > 0.0;
    step.inner = is_exact && can_factor ? InnerSolver::kCholesky : InnerSolver::kCg;
    step.cg_steps = is_exact ? 64 : 3;
    step.cg_tolerance = is_exact ? 1e-3 : 0.0;
  }

  void solve_slices(const MovedSide& moved, std::span<const RowRange> ranges) {
    SubspaceStep step{moved.ratings,      fixed_.table,   gram_.get(),     moved.table, {},
                      options_.objective, options_.slice, penalized_rows()};
    if (device_ != nullptr) return device_->solve_ranges(step, ranges);
    for (const RowRange rows : ranges) {
      step.rows = rows;
      backend_.solve_slices(step);
    }
  }

  void solve_summed(const SolveStep& step, const MovedSide& moved) {
    const RowRange held{0, fixed_.lengths.rows - static_cast<RowIndex>(std::ranges::count(fixed_.row_slots, kNoRow))};
    if (packed_gram_.empty()) packed_gram_ = copy_to_host(backend_, fixed_.gram);
    if (packed_gram_.empty() && step.objective.needs_gram()) {
      packed_gram_ = PackedGram(backend_, {held.end, options_.rank}, {&held, 1}).of(*fixed_.table);
      for (std::size_t k = 0; moved.absent != nullptr && k < packed_gram_.size(); ++k)
        packed_gram_[k] += static_cast<float>(moved.absent->gram[k]);
    }
    solve_from_sums(backend_, step, moved.entries, options_.rank, packed_gram_, penalized_rows(), moved.absent);
  }

  Backend& backend_;
  Device* device_ = device_of(backend_);
  TrainOptions options_;
  FixedSide fixed_;
  CgVariant variant_;
  ShortRows short_rows_ = device_ != nullptr ? sample_short_rows(fixed_.moved_lengths, options_.rank) : ShortRows();
  std::unique_ptr<Buffer> gram_;
  std::vector<float> packed_gram_;
};

}  // namespace

Objective SquaredSolver::constrained_objective() const {
  constexpr double kSlightPenalty = 1e-3;  // The constrained kernel needs a nonsingular system.
  Objective objective = options_.objective;
  if (objective.nonnegative || !options_.nonnegative || options_.rank > kMaxCholeskyRank) return objective;
  objective.nonnegative = true;
  if (objective.regularization == 0.0) objective.regularization = kSlightPenalty;
  return objective;
}

void SquaredSolver::constrain(Side /*side*/, bool is_warm, std::span<float> row) const {
  if (!options_.nonnegative) return;
  // A random value keeps its magnitude, and a trained value is clipped at zero.
  for (float& value : row) value = is_warm ? std::max(value, 0.0F) : std::fabs(value);
}

std::unique_ptr<RowSweep> SquaredSolver::begin_sweep(Backend& backend, const FixedSide& fixed,
                                                     std::uint32_t epoch) const {
  TrainOptions options = options_;
  options.objective = constrained_objective();
  return std::make_unique<SquaredSweep>(backend, std::move(options), fixed,
                                        cg_variant_for_epoch(epoch, fixed.lengths.rows));
}

void SquaredSolver::begin_tiles(const FixedSide& own, std::uint32_t epoch, TileInputs& inputs) const {
  inputs.problem.variant = cg_variant_for_epoch(epoch, inputs.fixed_rows);
  inputs.problem.gram = own.gram;
  if (own.gram.empty() || device_of(*inputs.backend) == nullptr) return;
  inputs.prepared = inputs.backend->prepare_part(*own.table, options_.rank, own.gram);
  inputs.problem.prepared_gram = inputs.prepared.get();
}

std::unique_ptr<TileSolver> SquaredSolver::make_tile_solver(const TileInputs& inputs, bool sums_products) const {
  return sums_products
             ? tile_solver_for_backend(inputs, make_gradient_tiles(inputs, options_), &Device::make_gradient_tile)
             : tile_solver_for_backend(inputs, make_system_tiles(inputs, options_), &Device::make_system_tile);
}

void SquaredSolver::apply_trend(float trend, float count, std::span<float> item) const {
  const float factor = std::sqrt(trend / (count + 1.0F));
  for (float& value : item) value *= factor;
}

WorkModel SquaredSolver::work_model() const {
  if (options_.solver == SolverKind::kSgd) return {1.0, 1.0};  // Loading and storing a row costs about one update.
  const double rank = options_.rank;
  const bool is_implicit = options_.objective.is_implicit();
  if (options_.solver == SolverKind::kSubspace) {
    const double slice = std::min(options_.slice, options_.rank);
    return {rank * slice, rank * slice * slice / 3.0 + (is_implicit ? rank * rank : 0.0)};
  }
  if (options_.inner == InnerSolver::kCholesky) return {rank * rank, rank * rank * rank / 3.0};
  const double passes = options_.cg_steps + 1.0;
  return {4.0 * rank * passes, is_implicit ? 2.0 * rank * rank * passes : rank * passes};
}

MemoryShape::Solver SquaredSolver::kernel() const {
  if (options_.solver == SolverKind::kSgd) return MemoryShape::Solver::kSgd;
  if (options_.solver == SolverKind::kSubspace) return MemoryShape::Solver::kSubspace;
  return options_.inner == InnerSolver::kCholesky ? MemoryShape::Solver::kCholesky : MemoryShape::Solver::kCg;
}

std::string SquaredSolver::advice_on_quality() const {
  const Objective& objective = options_.objective;
  if (options_.nonnegative && options_.center && !objective.is_implicit() && !objective.biases)
    return "set model.center = false, because non-negative factors cannot predict ratings below the mean";
  return fmt::format("change model.regularization ({:g})", objective.regularization);
}

std::unique_ptr<RowSolver> make_squared_solver(const TrainOptions& options) {
  return std::make_unique<SquaredSolver>(options);
}

}  // namespace concerto
