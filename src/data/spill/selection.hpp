// Which spilled entries count, and in which part: the steps of repeats.hpp and split.hpp, a batch at a time. Entries
// keep the ids of their file, and those of a user their order.
#pragma once

#include <optional>

#include "data/spill/spilled_ratings.hpp"

namespace concerto::spill {

struct Selection {
  EntryFile kept;
  EntryFile held_out;
  BuildCounts counts;
};

/// Takes the entries out of `ratings`. Values and times stay only where `options` have a use for them.
[[nodiscard]] Selection select_entries(SpilledRatings& ratings, const DatasetOptions& options,
                                       const std::optional<SplitOptions>& split, const Workspace& space);

}  // namespace concerto::spill
