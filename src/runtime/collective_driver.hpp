// Drives a node with real components: a thread for the compute lane, the communicator, heartbeats, and the clock. The
// node decides, the driver performs; no decision is made here.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/comm/communicator.hpp"
#include "concerto/node/node.hpp"
#include "concerto/train/sharded.hpp"

#include "runtime/cluster/heartbeats.hpp"
#include "runtime/step_watch.hpp"

namespace concerto {

/// What a failed run throws: Error{kIo}, or Error{kCancelled} where a rank was asked to stop.
[[nodiscard]] Error error_of(const FailRun& failure, Rank rank);

/// How a rank's run ended and what it took.
struct RankOutcome {
  std::optional<FailRun> failure;  ///< nothing: finished
  std::vector<EpochRecord> epochs;
  std::vector<std::uint64_t> bytes_sent;  ///< of each epoch's rows and sums
  std::uint64_t bytes_sent_at_end = 0;    ///< of the result
  double seconds = 0.0;                   ///< from the first step to the end
  double compute_seconds = 0.0;           ///< of them in compute effects, paced where steps are
};

/// Training that no node of collectives has done.
struct TrainedElsewhere {
  std::uint32_t epochs = 1;     ///< the same on all ranks
  bool was_stopped = false;     ///< this rank was asked to
  std::function<void()> adopt;  ///< gives the trainer the factors
};

class RunSnapshots;

struct RankRun {
  NodeOptions node;
  Incarnation incarnation = 1;
  std::uint32_t membership = 1;  ///< in the tags of collectives
  std::function<void(const EpochRecord&)> on_epoch;
  std::stop_token stop;
  StepWatch watch;
  std::optional<TrainedElsewhere> trained;  ///< then only the end of the run is left
  Heartbeats* heartbeats = nullptr;         ///< nullptr: nobody listens
  RunSnapshots* snapshots = nullptr;        ///< that the trainer is tied to, if any
};

/// Runs the trainer to its end: exchanges its facts unless it was trained elsewhere, then does what the node says.
/// Failures of the run, this rank's or another's, come back in the outcome; the communicator is aborted then. Blocks.
[[nodiscard]] RankOutcome drive_rank(ShardedTrainer& trainer, Communicator& communicator, const RankRun& run);

}  // namespace concerto
