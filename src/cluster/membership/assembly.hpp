// Connects the members of a membership view for collectives. They reconnect for each new formation, which is a view
// that changes `Roster::formed`.
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <thread>

#include "cluster/membership/group.hpp"
#include "cluster/membership/roster.hpp"
#include "comm/communicator.hpp"

namespace concerto {

class RankConnections;

/// Thrown if the members' joint work was interrupted and must be repeated under a newer membership view.
class Regroup : public std::runtime_error {
 public:
  Regroup() : std::runtime_error("the membership of the run has changed") {}
};

/// Owns the communicator of the current members. Use it from one thread only. Exchanges are aborted as soon as this
/// worker's membership ends, a later view is `kLost`, `kReconnected` or `kRolledBack`, or the members change while they
/// load the data. For other changes, the callers choose when to reconnect.
class GroupConnector {
 public:
  /// `group` must outlive this object. No connection is made yet.
  explicit GroupConnector(Group& group);
  ~GroupConnector();
  GroupConnector(const GroupConnector&) = delete;
  GroupConnector& operator=(const GroupConnector&) = delete;

  /// Returns the communicator of `roster`. Its ranks are positions in `roster`, and its tags carry `roster.formed`. If
  /// it does not exist yet, closes the previous communicator and waits for all members to connect. The communicator is
  /// valid until a call with a different `roster.formed`.
  ///
  /// Throws `Regroup` if a later view calls for new connections meanwhile, and the group's error if this worker's
  /// membership has ended. For the first view, the wait has a time limit, and the errors of `RankConnections` are
  /// thrown too. For later views, the group's failure detection handles members that do not connect.
  Communicator& communicator_for(const Roster& roster);
  /// Returns whether an exchange has failed, as opposed to some worker's own work, and `await_verdict` has not yet
  /// reported it.
  [[nodiscard]] bool has_failed() const;
  /// Passes the communicator's failure to `Group::await_verdict`. Call this if `has_failed()` is true.
  void await_verdict();
  /// Aborts all exchanges, so that no worker waits for this one and no exchange touches its buffers.
  void abort_exchanges();

 private:
  void notify_change();
  void watch_group(const std::stop_token& stop);
  [[nodiscard]] std::optional<std::string> abort_reason() const;
  [[nodiscard]] bool is_outdated(const Roster& roster) const;
  void abort_if_obsolete();
  void disconnect();
  void require_current(const Roster& roster) const;
  void connect(const Roster& roster);
  void await_eviction() const;
  [[nodiscard]] std::unique_ptr<RankConnections> connect_members(const Roster& roster);

  Group* group_;
  bool is_failure_reported_ = false;  ///< Whether the communicator's failure was already passed to the group.
  /// Whether the communicator had already failed when `communicator_for()` last returned it.
  bool was_handed_out_failed_ = false;

  std::mutex mutex_;  // Guards the next three fields, which only the caller's thread replaces.
  Roster roster_;
  std::stop_source stop_;
  std::unique_ptr<RankConnections> connections_;

  std::mutex change_mutex_;
  std::condition_variable_any changed_;
  bool has_change_ = false;
  std::shared_ptr<void> subscription_;
  std::jthread watcher_;
};

}  // namespace concerto
