// The members of a roster, connected for collectives; connected anew for each roster that is formed.
#pragma once

#include <memory>
#include <stdexcept>

#include "concerto/comm/communicator.hpp"
#include "concerto/node/roster.hpp"

#include "cluster/membership/group.hpp"

namespace concerto {

/// What members did together has come to nothing, and there is a newer roster to do it under.
class Regroup : public std::runtime_error {
 public:
  Regroup() : std::runtime_error("the membership of the run has changed") {}
};

/// From one thread. Exchanges are aborted as soon as the group ends, or a later roster says kLost, kReconnected or
/// kRolledBack, or the members change while they load the data. Those who exchange choose the moment for other changes.
class Assembly {
 public:
  /// `group` outlives this. Connects nobody yet.
  explicit Assembly(Group& group);
  ~Assembly();
  Assembly(const Assembly&) = delete;
  Assembly& operator=(const Assembly&) = delete;

  /// The communicator of `roster`, whose ranks are places in it and whose tags carry `roster.formed`. Ends one of an
  /// earlier formation and waits for all members, unless it is there already. Throws Regroup where a later one is
  /// formed meanwhile; the group's end; for the first roster the errors of RankConnections. Only there has the wait a
  /// limit: later the group judges who does not come. What it returns lives until a call for another formation.
  Communicator& of(const Roster& roster);
  /// Has an exchange failed, rather than some rank's own work?
  [[nodiscard]] bool has_failed() const;
  /// Then: Group::await_verdict, with what the communicator has met.
  void await_verdict();
  /// Ends all exchanges, so that nobody waits for this rank, and none touches its buffers.
  void dissolve();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto
