// Connects the members of a membership view for collectives. They reconnect for each new formation, which is a view
// that changes `Roster::formed`.
#pragma once

#include <memory>
#include <stdexcept>

#include "concerto/comm/communicator.hpp"
#include "concerto/node/roster.hpp"

#include "cluster/membership/group.hpp"

namespace concerto {

/// Thrown if the members' joint work was interrupted and must be repeated under a newer membership view.
class Regroup : public std::runtime_error {
 public:
  Regroup() : std::runtime_error("the membership of the run has changed") {}
};

/// Owns the communicator of the current formation. Use it from one thread only. Exchanges are aborted as soon as this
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
  /// it does not exist yet, closes that of the earlier formation and waits for all members. The communicator is valid
  /// until a call for another formation.
  ///
  /// Throws `Regroup` if a later formation appears meanwhile, and the group's error if this worker's membership has
  /// ended. For the first view, it also throws the errors of `RankConnections`. Only then does the wait have a time
  /// limit. Later, the group's failure detection handles members that do not connect.
  Communicator& communicator_for(const Roster& roster);
  /// Returns whether an exchange has failed, as opposed to some worker's own work.
  [[nodiscard]] bool has_failed() const;
  /// Passes the communicator's failure to `Group::await_verdict`. Call this if `has_failed()` is true.
  void await_verdict();
  /// Aborts all exchanges, so that no worker waits for this one and no exchange touches its buffers.
  void abort_exchanges();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto
