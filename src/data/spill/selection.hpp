// Filters the interactions on disk and splits them into training, test and validation sets. It applies the steps of
// repeats.hpp and split.hpp one batch at a time. Interactions keep the ids of their input file, and each user's
// interactions keep their order.
#pragma once

#include <span>

#include "data/build/split.hpp"
#include "data/outliers/saturation.hpp"
#include "data/spill/spilled_ratings.hpp"
#include "data/times/time_batches.hpp"

namespace concerto::spill {

struct Selection {
  explicit Selection(const SpillLocation& place) : kept(place), test(place), validation(place), dropped(place) {}

  EntryFile kept;
  EntryFile test;
  EntryFile validation;
  /// The dropped interactions. Filled only with `DatasetOptions::keep_left_out` or `names_unknown`.
  EntryFile dropped;
  BuildCounts counts;                    ///< The counts, summed over all workers.
  std::optional<double> reference_time;  ///< With a half-life, the time in seconds from which ages were measured.
  /// Set if summed weights are to be capped. The values of `kept` have already been passed to its `survey_lines`.
  std::optional<data::PairWeightCapping> saturation{};
};

/// Describes a test or validation set, which is taken from the interactions that remain after earlier splits.
struct HeldOutSplit {
  Part part;
  SplitOptions options;
};

/// Returns the timestamps of the interactions of all workers. The arguments must outlive the result.
[[nodiscard]] data::TimeBatches times_of(const EntryFile& entries, const Workspace& space);

/// Moves the interactions out of `ratings`, and filters and splits them. Values and times that are not needed are
/// discarded.
[[nodiscard]] Selection select_entries(SpilledRatings& ratings, const DatasetOptions& options,
                                       std::span<const HeldOutSplit> splits, const Workspace& space,
                                       bool is_training = true);

}  // namespace concerto::spill
