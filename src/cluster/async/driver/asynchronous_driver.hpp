// Drives an asynchronous node with real components: a mesh for messages, a thread for steps, the members and the clock.
// The node decides, the driver performs.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/async/trainer/asynchronous.hpp"
#include "cluster/effects.hpp"
#include "cluster/membership/roster.hpp"
#include "cluster/metrics/asynchronous_epochs.hpp"
#include "cluster/metrics/consistency_index.hpp"
#include "cluster/metrics/propagation_delay.hpp"
#include "cluster/metrics/step_watch.hpp"
#include "comm/mesh/mesh.hpp"

namespace concerto {

/// What a rank's part took, and how far its steps read behind.
struct AsynchronousOutcome {
  std::optional<FailRun> failure;  ///< that began here
  SweepClock sweeps = 0;           ///< that every block is in; the same on all ranks
  bool was_stopped = false;
  std::vector<std::uint64_t> lags;  ///< at the start of steps: how many blocks were read with each lag
  double seconds = 0.0;
  double compute_seconds = 0.0;               ///< in steps, paced where they are
  double blocked_seconds = 0.0;               ///< in which the next step was not allowed yet
  std::array<std::uint64_t, 6> bytes_sent{};  ///< by ReplicaMessageKind
  DurationHistogram propagation;              ///< of what this rank owns
  std::vector<ConsistencySample> samples;     ///< of this rank's replica, since the members last changed
  Membership record;                          ///< the last
  std::vector<BlockId> current;               ///< held here, and kept up to date by their owners
  bool holds_all = false;                     ///< that steps read; a newcomer may not have got so far
  RecoveryTally recovered;                    ///< by all ranks
};

/// Copies of rows for the consistency index. The coordinator says when: a marker to all, over the mesh.
struct ConsistencySampling {
  double every_seconds = 0.0;
  std::vector<SampledRow> rows;  ///< the same on all ranks; none: never
};

class BlockSnapshots;
class RunService;

/// The run's members, as a driver needs them. From its thread.
class RunMembers {
 public:
  virtual ~RunMembers() = default;
  /// `wake` is called, from any thread, when follow() may have news; not after what is returned has been destroyed.
  [[nodiscard]] virtual std::shared_ptr<void> on_change(std::function<void()> wake) = 0;
  /// The newest record, valid until the next call; nullptr: training is over, for whatever reason.
  [[nodiscard]] virtual const Membership* follow() = 0;
  /// Those of the training that follow() has passed since the last call, in order.
  [[nodiscard]] virtual std::vector<Roster> take_rosters() { return {}; }
  /// All have settled under what follow() gave last. Training is over unless the members have changed since.
  virtual void conclude() = 0;
  /// This rank trains under that record.
  virtual void resumed(std::uint64_t /*record*/) {}
  /// Lets the members check their time limits. Called in every turn of the driver's loop.
  virtual void poll(const std::stop_token& /*stop*/) {}

  // As of Group.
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
  Tick first_message_within{60'000};  ///< as of LinkWatch
  Tick link_silence{30'000};
  EpochHistory* epochs = nullptr;                        ///< to be shared with newcomers; nullptr: none
  ReadState last_snapshot;                               ///< from the thread of steps; may be empty
  std::function<void(const std::string& line)> on_loss;  ///< of more than a step's work; may be empty
  std::function<std::unique_ptr<Mesh>(MeshEvents)> make_mesh;
  std::string reached_at;               ///< where others connect to the mesh; empty: where it listens
  BlockSnapshots* snapshots = nullptr;  ///< nullptr: none are taken
  std::vector<RunService*> services;    ///< told in this order
  double seconds_before = 0.0;          ///< for which the run has trained already
  std::uint32_t epochs_before = 0;      ///< sweep 1 is the epoch after these
};

/// Runs this rank's part until the members say that training is over, or it fails here. Blocks.
[[nodiscard]] AsynchronousOutcome drive_asynchronous(AsynchronousTrainer& trainer, const BlockPlan& plan,
                                                     const AsynchronousRun& run);

}  // namespace concerto
