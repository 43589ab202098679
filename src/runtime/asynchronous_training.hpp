// A rank's run under a level but strong, put together: messages beside the collectives, which then only begin and end
// it.
#pragma once

#include <optional>
#include <stop_token>

#include "concerto/comm/communicator.hpp"
#include "concerto/train/sharded.hpp"

#include "runtime/asynchronous_driver.hpp"
#include "runtime/collective_driver.hpp"
#include "runtime/metrics/replication_facts.hpp"
#include "runtime/ranked_training.hpp"

namespace concerto {

struct AsynchronousSetup {
  const JobEnvironment& job;
  const JobStore& meeting_place;
  const RankedInputs& inputs;
  const RankLinks& links;
  Backend& backend;
  Communicator& communicator;
  std::vector<Incarnation> incarnations;  ///< by rank
  JudgeOptions judge;
  const RankRun& end;  ///< by which the run ends, as one under strong does
};

/// Error{kBadInput} where a block is longer than a message may be.
void require_messages_that_pass(const BlockPlan& plan, Rank ranks);

/// Exchanges the facts of the data, trains, and measures the result by `trainer`, whose plan says who owns what. Every
/// rank calls it; the result is the same on all. Error{kIo} naming the rank to blame; Error{kCancelled} where training
/// was stopped before every block was in one sweep. `from`: a state that has epochs left, or nothing.
[[nodiscard]] TrainResult train_asynchronously(const AsynchronousSetup& setup, ShardedTrainer& trainer,
                                               std::optional<TrainingState> from, const TrainObserver& observer,
                                               const std::stop_token& stop, ReplicationFacts& facts);

}  // namespace concerto
