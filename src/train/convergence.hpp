// The rule that ends training when the loss has stopped falling. It reads only the losses, which every worker and every
// checkpoint has, so all of them find the same epoch.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

#include "train/trainer.hpp"

namespace concerto {

/// Returns the epoch at which the loss converged, if any. That is the first epoch that changed the loss by less than
/// `tolerance` times its value, and by no more than the previous epoch did. The second condition avoids stopping on the
/// initial plateau of small random factors.
///
/// The first three records are never candidates. Nor are records before the last two: if training continued beyond such
/// an epoch, its small change was due to a stalled worker.
[[nodiscard]] inline std::optional<std::uint32_t> converged_epoch(std::span<const EpochRecord> epochs,
                                                                  double tolerance) {
  for (std::size_t k = std::max<std::size_t>(epochs.size(), 5) - 2; k < epochs.size() && tolerance > 0.0; ++k) {
    const std::optional<double> first = epochs[k - 2].loss;
    const std::optional<double> second = epochs[k - 1].loss;
    const std::optional<double> third = epochs[k].loss;
    if (!first || !second || !third) continue;
    // The change is an absolute value, because a large rise, as after the loss of a worker, must not count as
    // convergence.
    const double change = std::fabs(*second - *third);
    if (change < tolerance * *third && change <= std::fabs(*first - *second)) return epochs[k].epoch;
  }
  return std::nullopt;
}

/// Applies the convergence rule to a job whose workers miss deadlines. Such a job's losses are noisy and arrive about
/// an epoch late, so this predicts the next change from the changes over two epochs, with a safety margin.
[[nodiscard]] inline bool is_about_to_converge(std::span<const EpochRecord, 4> epochs, double tolerance) {
  constexpr double kFastestDecay = 0.4;
  constexpr double kMargin = 0.45;
  const auto change = [&](std::size_t k) {
    return std::fabs(epochs[k - 1].loss.value_or(NAN) / epochs[k].loss.value_or(NAN) - 1.0);
  };
  const double recent = change(2) + change(3);
  const double before = change(1) + change(2);
  if (!(recent <= before)) return false;
  const double decay = recent > kFastestDecay * before ? recent / before : kFastestDecay;
  return recent * decay * decay / (1.0 + decay) < kMargin * tolerance;
}

/// Erases the losses that `converged_epoch` would mistake for convergence. Call this for an unconverged job whose
/// workers can miss deadlines, so that a resumed run does not stop merely because a worker once stalled.
inline void drop_false_convergence(std::span<EpochRecord> epochs, double tolerance) {
  while (const auto epoch = converged_epoch(epochs, tolerance))
    std::ranges::find(epochs, *epoch, &EpochRecord::epoch)->loss.reset();
}

/// Returns the number of epochs after `best` and up to `last` that have a validation score, and thus count for early
/// stopping. If workers can miss deadlines, an epoch in which some blocks took no part has no score.
[[nodiscard]] inline std::uint32_t epochs_without_gain(std::span<const EpochRecord> epochs, std::uint32_t best,
                                                       std::uint32_t last) {
  const auto is_unscored = [&](const EpochRecord& one) {
    return one.epoch > best && one.epoch <= last && one.validation.empty();
  };
  return last - best - static_cast<std::uint32_t>(std::ranges::count_if(epochs, is_unscored));
}

}  // namespace concerto
