// The per-epoch schedule of ALS: its initialization, its momentum, and the number of conjugate gradient steps. The
// constants gave the lowest training loss after seven epochs on dense and sparse data, and nearby values do about as
// well.
#include <algorithm>

#include "train/solvers/squared/solver.hpp"

namespace concerto {

/// The leading singular vector of implicit feedback is positive, and a normally distributed start takes up to two
/// epochs to find it.
bool SquaredSolver::starts_positive() const {
  return options_.preconditions && options_.accelerate && options_.objective.is_implicit();
}

/// Momentum cannot increase the loss, so it needs no safeguard. Along the line from a row's old value to its solved
/// value, the loss is a parabola. Overshooting the solved value by less than the distance between the two therefore
/// still lowers the loss.
double SquaredSolver::scheduled_momentum(std::uint32_t epoch, Side side) const {
  // The first epoch starts from random values, so its change has no direction that is worth following.
  if (!options_.accelerate || options_.solver != SolverKind::kAls || epoch <= 1) return 0.0;
  if (!options_.preconditions) return std::min({0.2 + 0.05 * epoch, 0.75, 0.2 * (options_.epochs - epoch)});
  // With early stopping, any epoch may turn out to be the last. Its users must be validated as they would be saved,
  // which is without momentum.
  if (side == Side::kUsers && options_.stop_after > 0) return 0.0;
  // This schedule cannot depend on the number of epochs, which is known only one epoch ahead.
  if (epoch < options_.epochs) return 0.55;
  return side == Side::kItems ? 0.25 : 0.0;
}

CgVariant SquaredSolver::cg_variant_for_epoch(std::uint32_t epoch, RowIndex fixed_rows) const {
  // A row's own interactions add curvature in the same directions as the Gram matrix, so the preconditioner uses a
  // multiple of the Gram matrix.
  constexpr double kGramMultiple = 4.0;
  constexpr double kLeastPenalty = 1e-12;
  constexpr std::uint32_t kLongRow = 256;
  CgVariant variant;
  if (!options_.preconditions) return variant;
  const Objective& objective = options_.objective;
  variant.gram_weight =
      kGramMultiple * objective.base_weight() / std::max(objective.penalty(1.0, fixed_rows), kLeastPenalty);
  if (!options_.accelerate || epoch >= options_.epochs) return variant;
  // The systems of rows with many interactions are closest to the Gram matrix, so one conjugate gradient step suffices
  // for them. This shortcut is used only in every second epoch, because these rows would otherwise zigzag. In the first
  // epoch from a random start, all rows take one step.
  if (epoch % 2 == 0) variant.single_step_entries = kLongRow;
  if (epoch == 1 && !options_.is_warm) variant.single_step_entries = 0;
  return variant;
}

}  // namespace concerto
