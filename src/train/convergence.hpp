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

/// Returns the number of epochs after `best` and up to `last` that have a validation score, and thus count for early
/// stopping. A checkpoint of a job at a relaxed level can have epochs without a score.
[[nodiscard]] inline std::uint32_t epochs_without_gain(std::span<const EpochRecord> epochs, std::uint32_t best,
                                                       std::uint32_t last) {
  const auto is_unscored = [&](const EpochRecord& one) {
    return one.epoch > best && one.epoch <= last && one.validation.empty();
  };
  return last - best - static_cast<std::uint32_t>(std::ranges::count_if(epochs, is_unscored));
}

}  // namespace concerto
