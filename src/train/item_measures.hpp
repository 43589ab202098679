// Metrics on workers that have all users but only their own items (ShardedOptions::is_transposed). A rating is measured
// by the owner of its item. For a ranking, every worker finds the best of its own items, and the owner of the user
// merges these lists. No factors are sent.
#pragma once

#include "train/training_run.hpp"

namespace concerto {

/// Reads this worker's share of a held-out set. `numbers` are the local numbers of its items.
void take_share_of_items(const TrainingRun& run, const SharedHeldOut& whole, const ShardPlan& plan, Rank place,
                         const LocalRows& numbers, MeasuredPart& part);

/// All workers call this together. `scorer` has the transposed tables of the run.
void measure_with_own_items(TrainingRun& run, const MeasuredPart& part, Scorer scorer, RowIndex one_in,
                            MetricSums& sums);

}  // namespace concerto
