// What is measured after training of the entries that ranks share out. All call each function, and all get the same
// answer. The errors of RankSteps.
#pragma once

#include <optional>

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/pair_sample.hpp"
#include "concerto/train/sharded.hpp"

#include "cluster/exchange/rank_steps.hpp"

namespace concerto {

/// Of all training entries. A worker that has the `stored` sample needs no ids for it.
[[nodiscard]] PairSample sample_pairs_together(RankSteps& steps, const Dataset& train, const PairSample& stored,
                                               const RankShare& share, ThreadPool& pool);

/// The popularity baseline on the test part; nothing where there is none.
[[nodiscard]] std::optional<MetricValues> popularity_together(RankSteps& steps, const Dataset& train,
                                                              const ShardedTrainer& trainer,
                                                              const TrainOptions& options);

}  // namespace concerto
