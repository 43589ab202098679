// Solving the users of all ranks on one, when the others are gone. Both tables are in the backend as they are on the
// host, and the result is on the host. Entries are read a rank's share at a time: Error{kCorrupt} where they are
// damaged.
#pragma once

#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

#include "train/training_run.hpp"

namespace concerto {

/// One more half-sweep of als or subspace over the users of `owner`, without momentum.
void settle_users_of(TrainingRun& run, Rank owner);

/// Makes these users from nothing but the items and their entries, with any solver; returns how many have
/// entries.
RowIndex remake_users(TrainingRun& run, std::span<const RowRange> users);

/// Rates for users that were made so, of all rows; none unless the solver is sgd. An entry is taken to have added as
/// much to its user's as to its item's: with the rate of a new row, the first steps would undo the solution.
[[nodiscard]] std::vector<float> estimate_user_rates(TrainingRun& run);

}  // namespace concerto
