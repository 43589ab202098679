// Evaluates metrics on workers that have all users but only their own items (`ShardedOptions::is_transposed`). A rating
// is evaluated by the owner of its item. For a ranking, every worker finds the best of its own items, and the owner of
// the user merges these lists. No factors are sent.
#pragma once

#include "train/training_run.hpp"

namespace concerto {

/// Reads this worker's share of a held-out set into `part`. `numbers` maps its items to their local row indices.
void load_item_share(const TrainingRun& run, const SharedHeldOut& whole, const ShardPlan& plan, Rank place,
                     const LocalRows& numbers, MeasuredPart& part);

/// Evaluates `part` and adds the results to `sums`. This is a collective call. `scorer` must refer to the run's
/// transposed matrices.
void evaluate_with_own_items(TrainingRun& run, const MeasuredPart& part, Scorer scorer, RowIndex one_in,
                             MetricSums& sums);

}  // namespace concerto
