// What runs beside an asynchronous node: the dial, the measuring of epochs, the sentinel, the automatic choice, leases.
// A service puts a state machine of src/node to work: the driver tells it what happens, and offers what it may do.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/node/asynchronous.hpp"
#include "concerto/node/roster.hpp"
#include "concerto/train/asynchronous.hpp"

namespace concerto {

class RankSteps;
struct ReplicationFacts;

/// What services are made of. All that is referred to outlives them.
struct ServiceSetup {
  const Config& config;
  const Log& log;
  const TrainOptions& options;
  const Dataset& data;
  const BlockPlan& plan;
  AsynchronousTrainer& trainer;
  const AsynchronousOptions& node;  ///< with this rank, its life, and the levels at the start
  std::uint32_t epochs_before = 0;  ///< sweep 1 is the epoch after these
};

/// This rank's, since it began to train.
struct RunCounters {
  double compute_seconds = 0.0;  ///< in steps
  double blocked_seconds = 0.0;  ///< in which the level did not allow the next step; up to now
  std::uint64_t bytes_sent = 0;
  double propagation_seconds = 0.0;  ///< summed over `propagations`: from a publication to a holder's acknowledgement
  std::uint64_t propagations = 0;
};

/// The driver, as services see it. On the node's thread.
class ServiceHost {
 public:
  virtual ~ServiceHost() = default;
  [[nodiscard]] virtual const AsynchronousNode& node() const = 0;
  [[nodiscard]] virtual const Membership& record() const = 0;
  /// Since the run began to train, also on a rank that came later. Steady; it goes on while the process stands still.
  [[nodiscard]] virtual double seconds() const = 0;
  [[nodiscard]] virtual RunCounters counters() const = 0;

  /// Gives the node an event and performs what comes of it: at once, or after the effects that are being performed.
  virtual void act(std::function<void(AsynchronousNode&, AsynchronousEffects&)> event) = 0;
  /// False: there is no connection, or its queue is full; reachable() follows. What is sent to this rank itself arrives
  /// as a later event.
  virtual bool send(Rank peer, std::uint16_t type, std::vector<std::byte> payload) = 0;
  /// Does `work` on the thread of steps, unpaced, before another step is prepared; then `done` here.
  virtual void between_steps(std::function<void()> work, std::function<void()> done) = 0;
  /// What has poll() called soon; for any thread, also when the host is gone.
  [[nodiscard]] virtual std::function<void()> waker() = 0;
  /// Offers a successor of the roster of epoch `after`, and does not wait. Some successor follows: this or another.
  virtual void propose(std::uint32_t after, RosterChange change, std::string evidence, std::string order) = 0;
};

/// All on the node's thread. The host is the same in all calls but gather().
class RunService {
 public:
  virtual ~RunService() = default;
  /// Of the messages that are its own (mesh_type).
  [[nodiscard]] virtual std::uint16_t message_type() const = 0;
  /// False: it makes no sense, and the connection is cut.
  [[nodiscard]] virtual bool received(ServiceHost& host, Rank peer, std::span<const std::byte> payload) = 0;
  /// There is a new connection, or room again: what was sent before may be lost.
  virtual void reachable(ServiceHost& /*host*/, Rank /*peer*/) {}
  /// Every roster of this training in order, also those before this rank joined. The host's record() is the newest
  /// already, and no step begins until all rosters that are known have been told.
  virtual void follow(ServiceHost& /*host*/, const Roster& /*roster*/) {}

  /// Asked before every event of the node: no step begins while any service says no.
  [[nodiscard]] virtual bool allows_steps(const ServiceHost& /*host*/) const { return true; }
  virtual void step_begins(ServiceHost& /*host*/, const BlockStep& /*step*/) {}
  /// Its results are published, and the next step has not begun. `seconds`: paced, without the reading of entries.
  virtual void step_done(ServiceHost& /*host*/, const BlockStep& /*step*/, double /*seconds*/) {}
  /// The trainer has performed it.
  virtual void performed(ServiceHost& /*host*/, const ReplicaEffect& /*effect*/) {}
  /// After every event and at least every 20 ms, so it must be cheap.
  virtual void poll(ServiceHost& /*host*/) {}
  /// The driver ends.
  virtual void finish(ServiceHost& /*host*/) {}

  /// For the report, after training: on all members of `roster`, whose places are the ranks of `steps`, also on those
  /// that never had a host; again after a loss. Error{kIo} as of RankSteps.
  virtual void gather(RankSteps& /*steps*/, const Roster& /*roster*/, ReplicationFacts& /*facts*/) const {}
};

}  // namespace concerto
