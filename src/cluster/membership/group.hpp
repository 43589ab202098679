// A rank's membership of a run, from the meeting to its end: who else is in it, whether this rank still is, and whether
// the run goes on. Threads of its own keep it so, whatever the rank computes or waits for.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/log.hpp"
#include "concerto/comm/channel.hpp"
#include "concerto/comm/communicator.hpp"
#include "concerto/comm/job_environment.hpp"
#include "concerto/comm/rank_life.hpp"
#include "concerto/config/config.hpp"
#include "concerto/node/effects.hpp"
#include "concerto/node/failure_judge.hpp"
#include "concerto/node/group_end.hpp"
#include "concerto/node/roster.hpp"
#include "concerto/node/run_records.hpp"

#include "cluster/rendezvous/fabric.hpp"
#include "cluster/rendezvous/job_store.hpp"
#include "cluster/rendezvous/rendezvous.hpp"

namespace concerto {

/// The error with which `rank` ends for that reason. If the blamed worker refused its input, the exit status is 2.
[[nodiscard]] Error error_of(const FailRun& failure, Rank rank);

/// What is given outlives the group.
struct GroupSetup {
  const JobEnvironment& job;
  const JobStore& meeting_place;
  const Config& config;
  const Log& log;
  RankFacts facts;
  std::stop_token stop;
  /// On the first member, from a thread of the group: why the run cannot go back to that snapshot; empty: it can.
  std::function<std::string(const std::string& snapshot)> refuse_rollback;
  /// See MemberOptions::least_workers.
  std::function<Rank(const std::string& note)> least_workers{};
  bool replaces_founder = false;  ///< See MemberOptions.
};

/// Who has asked ranks to listen, and who is revoked: the values under run_keys::kReaders and kRevoked, by
/// name_in_keys.
struct ReaderRoll {
  std::map<std::string, std::string> readers;  ///< without the revoked
  std::map<std::string, std::string> revoked;
  friend bool operator==(const ReaderRoll&, const ReaderRoll&) = default;
};

/// Thread-safe. What "throws the end" throws error_of(end()->why).
class Group {
 public:
  /// Meets the others and founds the run, or joins it; returns as a member, or with kTooLate. The errors of meet().
  explicit Group(GroupSetup setup);
  ~Group();
  Group(const Group&) = delete;
  Group& operator=(const Group&) = delete;

  // -- what is so --
  [[nodiscard]] const GroupSetup& setup() const noexcept;
  /// The newest that is known here.
  [[nodiscard]] Roster roster() const;
  /// All with a higher epoch, in order and without a gap; also those before this rank joined.
  [[nodiscard]] std::vector<Roster> rosters_after(std::uint32_t epoch) const;
  /// All ranks of the run, ever, are below it.
  [[nodiscard]] Rank capacity() const noexcept;
  /// How its members are connected; addresses and hosts are by rank, up to capacity().
  [[nodiscard]] RankLinks links(const Roster& roster) const;
  /// For channels with members, those that join later too; it follows renewed certificates.
  [[nodiscard]] std::unique_ptr<Network> make_network() const;
  /// Whether the members can reach each other at a port that the factors do not need.
  [[nodiscard]] bool has_spare_ports() const noexcept;
  /// The same on all ranks of this run, and on none of another.
  [[nodiscard]] const std::string& mark() const noexcept;
  /// For this rank's nodes, which report their progress and judge nobody.
  [[nodiscard]] JudgeOptions judge_options() const;
  /// This rank's lease is about to run out: no step may begin. Cheap.
  [[nodiscard]] bool is_paused() const noexcept;
  [[nodiscard]] std::optional<GroupEnd> end() const;
  /// Returns when any worker of the job last made progress. It takes no lock.
  [[nodiscard]] std::chrono::steady_clock::time_point last_progress() const noexcept;
  /// The oldest request for a level that waits. Nothing where a later roster than `followed` is known, which may have
  /// changed what there is to do.
  [[nodiscard]] std::optional<OperatorRequest> level_request(std::uint32_t followed) const;
  /// Calls `wake`, which must not block but may ask what is so, when roster, pause, end or that request have changed;
  /// never after what is returned has been destroyed.
  [[nodiscard]] std::shared_ptr<void> on_change(std::function<void()> wake);
  /// Likewise for one listener, which is told at once and of every change, and must not call the group.
  [[nodiscard]] std::shared_ptr<void> on_readers(std::function<void(const ReaderRoll&)> follow);

  // -- what this rank says; none waits but give_up() --
  /// How far its node is, and `place` as it follows "rank 0 was" (empty: as before). Between nodes: a Heartbeat that
  /// owes nothing.
  void report(const Heartbeat& heartbeat, std::string place);
  /// A connection with that rank has ended: a hint.
  void lost_touch(Rank rank);
  /// The link for factors with `peer` has carried nothing for `silence`, which is too long. Unless a call with another
  /// life, or none, takes that back, the run loses one of the two.
  void miss_link(RankLife peer, Tick silence);
  /// It is leaving, and has handed over: kLeft follows.
  void depart();
  /// Proposes an order (is_order()) as the successor of the roster of epoch `after`, once no verdict or request waits.
  /// Nothing where that roster has a successor or an offer already, or is not of kTraining.
  /// With `reconnects`, the workers connect again under that view, as they do after a join.
  void offer(std::uint32_t after, RosterChange change, std::string evidence, std::string order,
             bool reconnects = false);
  /// Must be called when the configuration has been settled, which the data may do after the rendezvous.
  void take_settled_config();
  /// To the level_request() of that name, as of run_keys::answer.
  void answer(std::string name, std::string words);
  /// Its own work has failed, which ends the run for all. Nothing where end() has a value.
  void give_up(const FailRun& why);

  // -- agreement; each waits, and throws the end --
  /// Proposes `stage` as the successor of `from`, with `note` unless that is empty. Returns the successor, which is
  /// another where somebody came first.
  Roster advance(const Roster& from, RunStage stage, const std::string& note = {});
  /// The successor of `from`, however long it takes.
  Roster await_next(const Roster& from);
  /// Collectives of `from` have failed, or could not be connected; `suspects` are ranks, not places in the roster.
  /// Returns when a roster is formed later than `from`, or the run is done.
  void await_verdict(const Roster& from, const Failure& failure, const std::vector<Rank>& suspects);
  /// Asks the store whether this rank is a member now: before what cannot be taken back.
  void confirm();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

/// The last roster up to `roster` in which all were given the state to begin with.
[[nodiscard]] Roster last_start(const Group& group, const Roster& roster);

}  // namespace concerto
