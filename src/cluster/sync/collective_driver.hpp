// Drives a node with real components: a thread for the compute lane, the communicator and the clock. The node decides,
// the driver performs. Snapshots and replicas travel beside the node's exchanges. Who is lost, the group judges.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "cluster/metrics/step_watch.hpp"
#include "cluster/placement/range_balancer.hpp"
#include "cluster/sync/node.hpp"
#include "cluster/sync/sharded.hpp"
#include "comm/communicator.hpp"

namespace concerto {

class RelaxedMeter;
class RunSnapshots;

/// How a rank's run ended and what it took.
struct RankOutcome {
  std::optional<Failure> failure;  ///< of a step or an exchange, or that the roster is void
  bool is_adjourned = false;       ///< at an epoch's end, on all ranks; else, without a failure, the result is made
  std::vector<EpochRecord> epochs;
  std::vector<std::uint64_t> bytes_sent;  ///< of each epoch's rows and sums
  std::uint64_t bytes_sent_at_end = 0;    ///< of the result
  double seconds = 0.0;                   ///< from the first step to the end
  double compute_seconds = 0.0;           ///< of them in compute effects, paced where steps are
  std::uint64_t progress = 0;             ///< the counter that was last reported
};

/// What a driver needs at a relaxed level, besides `NodeOptions::deadlines`.
struct RelaxedRun {
  RelaxedMeter* meter = nullptr;
  std::uint32_t number = 0;           ///< It tells this training from earlier ones on the same connections.
  double most_silent_seconds = 30.0;  ///< A link that carries nothing for so long counts as broken.
  std::optional<double> max_drift{};  ///< If late rows move the copies further, all workers meet at a barrier.
  /// If this is false, an epoch that is due for an evaluation is evaluated only if it has a barrier anyway.
  bool waits_to_evaluate = true;
};

/// What a driver has to do with its rank's group. As it is made, that of a group in which nothing happens.
struct GroupLink {
  Incarnation incarnation = 1;
  std::function<bool()> is_paused = [] { return false; };      ///< no step begins; from the compute lane too
  std::function<bool()> is_superseded = [] { return false; };  ///< all adjourn after the epoch; from the compute lane
  std::function<bool()> is_void = [] { return false; };        ///< it ends at once
  std::function<void(const Heartbeat&, std::string place)> report = [](const Heartbeat&, const std::string&) {};
  /// This rank's own work has failed. Called before the others can notice.
  std::function<void(const Failure&, ErrorReason)> give_up = [](const Failure&, ErrorReason) {};
};

struct RankRun {
  NodeOptions node;
  GroupLink group;
  std::uint64_t progress = 0;    ///< that reports count from
  std::uint32_t membership = 1;  ///< in the tags of collectives
  std::function<void(const EpochRecord&)> on_epoch;
  std::stop_token stop;
  StepWatch watch;
  RelaxedRun relaxed;
  /// Where each epoch is saved (ShardedTrainer::save_epoch): the distances that replicas go.
  std::optional<std::vector<Rank>> successors;
  RunSnapshots* snapshots = nullptr;  ///< that the trainer is tied to, if any
  bool may_exchange_in_place = true;
  bool keeps_late_rows = true;  ///< Whether rounds that have arrived are still installed after a failure.
  /// If it is set, it gets the compute times of the workers after each epoch, and all adjourn if it returns true. At
  /// a relaxed level, the workers need not get the same times.
  std::function<bool(const EpochRecord&, const ComputeTimes&)> rebalances{};
};

/// Runs the trainer to its end: exchanges its facts unless it has them, then does what the node says. After a failure
/// the communicator is aborted, the step that was under way has ended, and the trainer has all that came whole. Blocks.
[[nodiscard]] RankOutcome drive_rank(ShardedTrainer& trainer, Communicator& communicator, const RankRun& run);

}  // namespace concerto
