// The first half of the builder. It filters the interactions and splits them into training, test and validation sets,
// with the rules of repeats.hpp and split.hpp. Interactions keep the ids of their input file, and each user's
// interactions keep their order.
#pragma once

#include <optional>

#include "data/build/lines.hpp"
#include "data/outliers/saturation.hpp"

namespace concerto::builder {

struct Selection {
  explicit Selection(const Workspace& space)
      : kept(space), test(space), validation(space), dropped(space), input(space) {}

  EntryColumns kept;
  EntryColumns test;
  EntryColumns validation;
  /// The dropped interactions. Filled only with `DataSpec::keep_left_out` or `names_unknown`.
  EntryColumns dropped;
  EntryColumns input;  ///< With `DataSpec::needs_lines`, a copy of all lines, with their times in ticks.
  BuildCounts counts;  ///< The counts, summed over all workers.
  std::optional<double> reference_time;  ///< With a half-life, the time in seconds from which ages were measured.
  /// Set if summed weights are to be capped. The values of `kept` have already been passed to its `survey_lines`.
  std::optional<data::PairWeightCapping> saturation{};
};

/// Moves the training interactions out of `file`, and filters and splits them. Values and times that are not needed are
/// discarded. Throws Error{kBadInput} if a set becomes empty.
[[nodiscard]] Selection select_training(Lines& file, const DataSpec& options, const Workspace& space);

/// Returns the lines that the filters and splits of `options` leave to a training set, with their values unchanged.
/// Throws the errors of `select_training`.
[[nodiscard]] RawRatings training_lines(RawRatings lines, DataSpec options, ThreadPool& pool);

/// Leaves in `file` only the interactions that `options` drop but that count as seen, such as dislikes and returned
/// purchases.
void keep_rejected(Lines& file, DataSpec options, const Workspace& space);

/// Moves the interactions out of a held-out file or a history, and applies the rules for values, duplicates and age.
/// Throws Error{kBadInput} if the limits on values leave nothing.
[[nodiscard]] Selection select_held_out(Lines& file, DataSpec options, const Workspace& space);

}  // namespace concerto::builder
