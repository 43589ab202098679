// Trains the candidates of `model.auto` on all workers of a job. The sample is small, so each worker has all of it and
// all of its factors. The workers divide the rows to be solved among them, and get the same model as a single process.
#pragma once

#include <optional>
#include <stop_token>

#include "cluster/exchange/rank_steps.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Trains one candidate. All workers call this within `RankSteps::work_as_team`. If training diverges, all of them
/// throw the same error, and can continue together. After a request to stop, the result is meaningless.
[[nodiscard]] TrainResult train_jointly(RankSteps& steps, const data::Team& team, Backend& backend,
                                        const std::stop_token& stop, const Dataset& sample, const TrainOptions& options,
                                        const std::optional<WarmStart>& start);

}  // namespace concerto
