// Trains the candidates of model.auto on all workers of a job. The sample is small, so each worker has all of it and
// all of its factors. The workers share the rows that are to be solved, and get the model of one process.
#pragma once

#include <optional>
#include <stop_token>

#include "concerto/train/trainer.hpp"

#include "cluster/exchange/rank_steps.hpp"

namespace concerto {

/// All workers call this within RankSteps::work_as_team. If training diverges, all of them throw the same error, and
/// can go on together. After a request to stop, the result means nothing.
[[nodiscard]] TrainResult train_jointly(RankSteps& steps, const data::Team& team, Backend& backend,
                                        const std::stop_token& stop, const Dataset& sample, const TrainOptions& options,
                                        const std::optional<WarmStart>& start);

}  // namespace concerto
