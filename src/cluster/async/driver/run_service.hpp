// The interface of the services that run alongside an asynchronous node, such as level changes, epoch measurements,
// drift bounds and load balancing. The driver notifies each service of events, and offers it the actions of
// `ServiceHost`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"

#include "cluster/async/protocol/asynchronous.hpp"
#include "cluster/async/trainer/asynchronous.hpp"
#include "cluster/membership/roster.hpp"

namespace concerto {

class RankSteps;
struct ReplicationFacts;

/// The inputs for constructing a service. Everything that is referenced must outlive the services.
struct ServiceSetup {
  const Config& config;
  const Log& log;
  const TrainOptions& options;
  const Dataset& data;
  const BlockPlan& plan;
  AsynchronousTrainer& trainer;
  const AsynchronousOptions& node;  ///< Includes this worker's rank, its incarnation and the initial levels.
  std::uint32_t epochs_before = 0;  ///< The epochs completed before sweep 1.
};

/// This worker's totals since it began to train.
struct RunCounters {
  double compute_seconds = 0.0;  ///< The time spent in steps.
  /// The time for which the consistency level has blocked steps, including a current wait.
  double blocked_seconds = 0.0;
  std::uint64_t bytes_sent = 0;
  /// The total time from publishing a version until a replica's holder acknowledged it, over `propagations`
  /// measurements.
  double propagation_seconds = 0.0;
  std::uint64_t propagations = 0;
};

/// The driver's interface for services. Must be used on the node's thread.
class ServiceHost {
 public:
  virtual ~ServiceHost() = default;
  [[nodiscard]] virtual const AsynchronousNode& node() const = 0;
  [[nodiscard]] virtual const Membership& record() const = 0;
  /// Returns the time since the run began to train, even on a worker that joined later. The clock is monotonic, and
  /// keeps running while the process is suspended.
  [[nodiscard]] virtual double seconds() const = 0;
  [[nodiscard]] virtual RunCounters counters() const = 0;

  /// Passes an event to the node and performs its effects. If other effects are being performed, the event is deferred
  /// until they are done.
  virtual void submit_event(std::function<void(AsynchronousNode&, AsynchronousEffects&)> event) = 0;
  /// Sends a message. Returns false if there is no connection or its queue is full, in which case
  /// `RunService::on_peer_reachable` is called once that changes. A message to this worker itself arrives as a later
  /// event.
  virtual bool send(Rank peer, std::uint16_t type, std::vector<std::byte> payload) = 0;
  /// Runs `work` on the compute thread before the next step is prepared, and then runs `done` on the node's thread.
  /// Either may be skipped if the driver stops first. Emulated slowdowns (pacing) do not apply to `work`.
  virtual void run_between_steps(std::function<void()> work, std::function<void()> done) = 0;
  /// Returns a function that causes `RunService::poll` to be called soon. It may be called from any thread, even after
  /// the host is destroyed.
  [[nodiscard]] virtual std::function<void()> waker() = 0;
  /// Proposes a successor to membership view number `after`, without waiting. Some successor will follow, but it may
  /// not be this one.
  virtual void propose_roster(std::uint32_t after, RosterChange change, std::string evidence, std::string order) = 0;
};

/// A service of an asynchronous run. All methods are called on the node's thread, and all that take a host get the same
/// one.
class RunService {
 public:
  virtual ~RunService() = default;
  /// Returns the type of this service's messages (see `mesh_type`), or 0 if it has none.
  [[nodiscard]] virtual std::uint16_t message_type() const = 0;
  /// Handles a message. Returns false if it is invalid, and the driver then cuts the connection.
  [[nodiscard]] virtual bool on_message(ServiceHost& host, Rank peer, std::span<const std::byte> payload) = 0;
  /// Called when the peer has a new connection, or its queue has room again. Earlier messages may have been lost.
  virtual void on_peer_reachable(ServiceHost& /*host*/, Rank /*peer*/) {}
  /// Called in order for every membership view of this training, including those from before this worker joined. The
  /// host's `record()` is already the newest one. No step begins until all known views have been delivered.
  virtual void on_roster(ServiceHost& /*host*/, const Roster& /*roster*/) {}

  /// Returns false to hold training back. No step begins while any service returns false, except to recover lost
  /// blocks. This is called very often.
  [[nodiscard]] virtual bool allows_steps(const ServiceHost& /*host*/) const { return true; }
  virtual void step_begins(ServiceHost& /*host*/, const BlockStep& /*step*/) {}
  /// Called after a step's results are published and before the next step begins. `seconds` includes emulated
  /// slowdowns, and excludes the time to load interactions.
  virtual void step_done(ServiceHost& /*host*/, const BlockStep& /*step*/, double /*seconds*/) {}
  /// Called after the trainer has performed an effect.
  virtual void on_effect_performed(ServiceHost& /*host*/, const ReplicaEffect& /*effect*/) {}
  /// Called after every event and at least every 20 ms, so it must be cheap.
  virtual void poll(ServiceHost& /*host*/) {}
  /// Called when the driver stops.
  virtual void finish(ServiceHost& /*host*/) {}

  /// Collects data for the report after training. Called on all members of `roster`, even those on which the service
  /// never ran, and again after a worker is lost. The ranks of `steps` are positions in `roster`. Throws Error{kIo} as
  /// `RankSteps` does.
  virtual void gather_report(RankSteps& /*steps*/, const Roster& /*roster*/, ReplicationFacts& /*facts*/) const {}
};

}  // namespace concerto
