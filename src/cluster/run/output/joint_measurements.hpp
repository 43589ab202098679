// Measurements after training on the interactions that are divided among the workers. All workers must call each
// function, and all get the same result. The functions throw the errors of `RankSteps`.
#pragma once

#include <optional>

#include "base/thread_pool.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/sync/sharded.hpp"
#include "data/pair_sample.hpp"

namespace concerto {

/// Samples user-item pairs from all training interactions. A worker that has a non-empty `stored` sample uses it, and
/// then needs no ids.
[[nodiscard]] PairSample sample_pairs_together(RankSteps& steps, const Dataset& train, const PairSample& stored,
                                               const RankShare& share, ThreadPool& pool);

/// Evaluates the popularity baseline on the test set. Returns nullopt if there is no test set.
[[nodiscard]] std::optional<MetricValues> evaluate_popularity_together(RankSteps& steps, const Dataset& train,
                                                                       const ShardedTrainer& trainer,
                                                                       const TrainOptions& options);

}  // namespace concerto
