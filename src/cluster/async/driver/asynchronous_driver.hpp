// Drives an asynchronous node with real components: a mesh for messages, a thread for steps, the members and the clock.
// The node makes the decisions, and the driver performs their effects.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/comm/mesh.hpp"
#include "concerto/node/effects.hpp"
#include "concerto/node/roster.hpp"
#include "concerto/train/asynchronous.hpp"

#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/metrics/asynchronous_epochs.hpp"
#include "cluster/metrics/consistency_index.hpp"
#include "cluster/metrics/propagation_delay.hpp"
#include "cluster/metrics/step_watch.hpp"

namespace concerto {

/// The results and measurements of one worker's part in an asynchronous run.
struct AsynchronousOutcome {
  std::optional<FailRun> failure;  ///< The failure that began on this worker, if any.
  SweepClock sweeps = 0;           ///< The number of completed sweeps.
  bool was_stopped = false;
  std::vector<std::uint64_t> lags;  ///< How many blocks were read with each lag, counted at the start of steps.
  double seconds = 0.0;
  double compute_seconds = 0.0;               ///< The time in steps, including emulated slowdowns.
  double blocked_seconds = 0.0;               ///< The time for which the consistency level blocked steps.
  std::array<std::uint64_t, 6> bytes_sent{};  ///< Indexed by `ReplicaMessageKind`.
  DurationHistogram propagation;              ///< The propagation delays of the blocks that this worker owns.
  std::vector<ConsistencySample> samples;     ///< Samples of the local replica since the members last changed.
  Membership record;                          ///< The last membership record.
  std::vector<BlockId> current;               ///< The blocks held here that their owners keep up to date.
  /// Whether this worker holds all fully replicated blocks. A joining worker may not have received them yet.
  bool holds_all = false;
  RecoveryTally recovered;  ///< The blocks that all workers have recovered.
};

/// The sampling of rows for the consistency index. The coordinator triggers a sample by sending a marker to its peers.
struct ConsistencySampling {
  double every_seconds = 0.0;
  std::vector<SampledRow> rows;  ///< Must be the same on all workers. If empty, no samples are taken.
};

class BlockSnapshots;
class RunService;

/// The driver's view of the run's membership. Must be used on the driver's thread.
class RunMembers {
 public:
  virtual ~RunMembers() = default;
  /// Calls `wake`, from any thread, whenever `follow` may have a new result, until the returned handle is destroyed.
  [[nodiscard]] virtual std::shared_ptr<void> on_change(std::function<void()> wake) = 0;
  /// Returns the newest record, which is valid until the next call, or null if training is over for any reason.
  [[nodiscard]] virtual const Membership* follow() = 0;
  /// Returns the membership views of this training that `follow` has processed since the last call, in order.
  [[nodiscard]] virtual std::vector<Roster> take_rosters() { return {}; }
  /// Reports that all workers have settled under the last record from `follow`. This ends training, unless the
  /// membership has changed since.
  virtual void conclude() = 0;
  /// Reports that this worker has resumed training under the record with this number.
  virtual void resumed(std::uint64_t /*record*/) {}
  /// Lets the members check their time limits. Called in every turn of the driver's loop.
  virtual void poll(const std::stop_token& /*stop*/) {}

  // `GroupMembers` passes these calls on to `Group`, which documents them.
  [[nodiscard]] virtual bool is_paused() const { return false; }
  virtual void report(const Heartbeat& /*heartbeat*/, const std::string& /*place*/) {}
  virtual void lost_touch(Rank /*rank*/) {}
  virtual void miss_link(RankLife /*peer*/, Tick /*silence*/) {}
  virtual void offer(std::uint32_t /*after*/, RosterChange, const std::string& /*evidence*/,
                     const std::string& /*order*/) {}
  virtual void depart() {}
  virtual void give_up(const FailRun& /*why*/) {}
};

struct AsynchronousRun {
  AsynchronousOptions node;
  ConsistencySampling sampling;
  std::stop_token stop;
  StepWatch watch;
  std::function<void(SweepClock sweep, double seconds)> on_sweep;
  RunMembers* members = nullptr;
  Tick first_message_within{60'000};  ///< This and `link_silence` are the limits of `LinkWatch`.
  Tick link_silence{30'000};
  EpochHistory* epochs = nullptr;  ///< The history to send to joining workers, or null.
  ReadState last_snapshot;         ///< Called on the compute thread. May be empty.
  /// Called with a message if more than one step's work was lost. May be empty.
  std::function<void(const std::string& line)> on_loss;
  std::function<std::unique_ptr<Mesh>(MeshEvents)> make_mesh;
  std::string reached_at;               ///< The address that peers connect to, or empty for the mesh's own address.
  BlockSnapshots* snapshots = nullptr;  ///< Null if no checkpoints are taken.
  std::vector<RunService*> services;    ///< They are notified in this order.
  double seconds_before = 0.0;          ///< The time for which the run has already trained.
  std::uint32_t epochs_before = 0;      ///< The epochs completed before sweep 1.
};

/// Runs this worker's part of the training, and blocks until training is over or this worker fails.
[[nodiscard]] AsynchronousOutcome drive_asynchronous(AsynchronousTrainer& trainer, const BlockPlan& plan,
                                                     const AsynchronousRun& run);

}  // namespace concerto
