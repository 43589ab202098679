// Drives a node with real components: a thread for the compute lane, the communicator and the clock. The driver
// performs the node's effects, and also exchanges checkpoints and replicas. The group decides which workers are lost.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/base/result.hpp"
#include "concerto/comm/communicator.hpp"
#include "concerto/node/node.hpp"
#include "concerto/train/sharded.hpp"

#include "cluster/metrics/step_watch.hpp"

namespace concerto {

/// How a worker's run ended, and its statistics.
struct RankOutcome {
  std::optional<Failure> failure;  ///< Set if a step or an exchange has failed, or the view was aborted.
  /// Whether all workers have paused at the end of an epoch. If not, and there is no failure, the result is complete.
  bool is_adjourned = false;
  std::vector<EpochRecord> epochs;
  std::vector<std::uint64_t> bytes_sent;  ///< All bytes sent during each epoch.
  std::uint64_t bytes_sent_at_end = 0;    ///< The bytes sent after the last decided epoch.
  double seconds = 0.0;                   ///< The time from the first step to the end.
  double compute_seconds = 0.0;           ///< The time in compute effects, including emulated delays.
  std::uint64_t progress = 0;             ///< The progress counter that was last reported.
};

/// Describes asynchronous training whose result the trainer has adopted.
struct TrainedElsewhere {
  std::uint32_t epochs = 1;  ///< The same on all workers.
  bool was_stopped = false;  ///< Whether training was stopped on request.
};

/// The driver's interface to the worker's group. The defaults describe a group in which nothing happens.
struct GroupLink {
  Incarnation incarnation = 1;
  /// While it returns true, no step begins. The compute lane calls it too.
  std::function<bool()> is_paused = [] { return false; };
  /// If it returns true, all workers pause after the epoch. The compute lane calls it.
  std::function<bool()> is_superseded = [] { return false; };
  /// If it returns true, the driver stops at once.
  std::function<bool()> is_void = [] { return false; };
  std::function<void(const Heartbeat&, std::string place)> report = [](const Heartbeat&, const std::string&) {};
  /// Reports that this worker's own work has failed. It is called before the other workers can notice.
  std::function<void(const Failure&, ErrorReason)> give_up = [](const Failure&, ErrorReason) {};
};

class RunSnapshots;

struct RankRun {
  NodeOptions node;
  GroupLink group;
  std::uint64_t progress = 0;    ///< The initial value of the reported progress counter.
  std::uint32_t membership = 1;  ///< The number that goes into the tags of collectives.
  std::function<void(const EpochRecord&)> on_epoch;
  std::stop_token stop;
  StepWatch watch;
  std::optional<TrainedElsewhere> trained;  ///< If set, only the end of the run is left to do.
  /// If set, each epoch is saved (see `ShardedTrainer::save_epoch`), and replicas go to the workers that are these many
  /// positions ahead.
  std::optional<std::vector<Rank>> successors;
  RunSnapshots* snapshots = nullptr;  ///< The checkpoints that were passed to `ShardedTrainer::tie`, if any.
  bool may_exchange_in_place = true;
  /// If it is set, it gets the compute time of each worker after each epoch, and all adjourn if it returns true.
  std::function<bool(const EpochRecord&, std::span<const double> seconds)> rebalances{};
};

/// Runs the trainer and blocks until it ends. Exchanges the data statistics unless the trainer has them, and then
/// performs the node's effects. After a failure, the communicator has been aborted and the running step has ended. The
/// trainer keeps the replicas that have arrived, and the rows too unless the exchange was in place or its own work
/// failed.
[[nodiscard]] RankOutcome drive_rank(ShardedTrainer& trainer, Communicator& communicator, const RankRun& run);

}  // namespace concerto
