// Which spilled entries count, and in which part: the steps of repeats.hpp and split.hpp, a batch at a time. Entries
// keep the ids of their file, and those of a user their order.
#pragma once

#include <span>

#include "data/dataset/split.hpp"
#include "data/outliers/saturation.hpp"
#include "data/spill/spilled_ratings.hpp"
#include "data/times/time_batches.hpp"

namespace concerto::spill {

struct Selection {
  explicit Selection(const SpillPlace& place) : kept(place), test(place), validation(place), dropped(place) {}

  EntryFile kept;
  EntryFile test;
  EntryFile validation;
  EntryFile dropped;                             ///< Only with DatasetOptions::keep_left_out or names_unknown.
  BuildCounts counts;                            ///< of the whole team
  std::optional<double> reference_time;          ///< See BuiltDataset.
  std::optional<data::Saturation> saturation{};  ///< If it is wanted. It has been shown the kept lines.
};

/// A part to hold out of what the earlier ones have left.
struct HeldOutSplit {
  Part part;
  SplitOptions options;
};

/// Returns the times of the team's entries. The result refers to the arguments.
[[nodiscard]] data::TimeBatches times_of(const EntryFile& entries, const Workspace& space);

/// Takes the entries out of `ratings`. Values and times stay only where `options` have a use for them.
[[nodiscard]] Selection select_entries(SpilledRatings& ratings, const DatasetOptions& options,
                                       std::span<const HeldOutSplit> splits, const Workspace& space,
                                       bool is_training = true);

}  // namespace concerto::spill
