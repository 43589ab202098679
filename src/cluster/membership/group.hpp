// A worker's membership in a run, from the rendezvous to the end. It tracks who else is in the run, whether this worker
// still is, and whether the run continues. Background threads keep this up to date while the worker computes or waits.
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
#include "concerto/config/config.hpp"

#include "cluster/effects.hpp"
#include "cluster/membership/group_end.hpp"
#include "cluster/membership/roster.hpp"
#include "cluster/membership/run_records.hpp"
#include "cluster/rendezvous/fabric.hpp"
#include "cluster/rendezvous/job_store.hpp"
#include "cluster/rendezvous/rendezvous.hpp"
#include "comm/channel.hpp"
#include "comm/communicator.hpp"
#include "comm/job_environment.hpp"
#include "comm/rank_life.hpp"

namespace concerto {

/// Returns the error with which worker `rank` exits because of `failure`. If the blamed worker rejected its input, the
/// exit status is 2.
[[nodiscard]] Error make_run_error(const FailRun& failure, Rank rank);

/// The arguments of a `Group`. The referenced objects must outlive the group.
struct GroupSetup {
  const JobEnvironment& job;
  const JobStore& meeting_place;
  const Config& config;
  const Log& log;
  RankFacts facts;
  std::stop_token stop;
  /// Returns the reason why the run cannot roll back to `snapshot`, or an empty string if it can. It is called on the
  /// coordinator, from one of the group's threads.
  std::function<std::string(const std::string& snapshot)> rollback_refusal;
  /// See MemberOptions::least_workers.
  std::function<Rank(const std::string& note)> least_workers{};
  bool replaces_founder = false;  ///< See MemberOptions.
};

/// The clients that have asked to read the workers' factors, and the revoked identities. The maps hold the values under
/// `run_keys::kReaders` and `run_keys::kRevoked`, keyed by `name_in_keys`.
struct ReaderList {
  std::map<std::string, std::string> readers;  ///< Excludes the revoked readers.
  std::map<std::string, std::string> revoked;
  friend bool operator==(const ReaderList&, const ReaderList&) = default;
};

/// This class is thread-safe. If this worker's membership has ended, the methods that wait for agreement throw
/// `make_run_error(end()->why, rank)`.
class Group {
 public:
  /// Performs the rendezvous and creates the run, or joins a running one. On return, this worker is a member, or
  /// `end()` is `kTooLate`. Throws the errors of `meet()`, and an `Error` if the store fails or this worker cannot
  /// join.
  explicit Group(GroupSetup setup);
  ~Group();
  Group(const Group&) = delete;
  Group& operator=(const Group&) = delete;

  // -- queries --
  [[nodiscard]] const GroupSetup& setup() const noexcept;
  /// Returns the newest membership view that this worker knows.
  [[nodiscard]] Roster roster() const;
  /// Returns all views with a higher epoch, in order and without gaps, including those from before this worker joined.
  [[nodiscard]] std::vector<Roster> rosters_after(std::uint32_t epoch) const;
  /// Returns the exclusive upper bound on all rank numbers that the run can ever have.
  [[nodiscard]] Rank capacity() const noexcept;
  /// Returns how the members of `roster` are connected. Addresses and hosts are indexed by rank number, up to
  /// `capacity()`. The host list is empty for a run on one machine.
  [[nodiscard]] RankLinks links(const Roster& roster) const;
  /// Creates a network for channels to the members, including those that join later. It picks up renewed certificates.
  [[nodiscard]] std::unique_ptr<Network> make_network() const;
  /// Returns whether the members can reach each other on a port that is not needed for exchanging factors.
  [[nodiscard]] bool has_spare_ports() const noexcept;
  /// Returns an identifier of the run, which is the same on all its workers and differs between runs.
  [[nodiscard]] const std::string& run_id() const noexcept;
  /// Returns whether this worker's lease is about to expire, so that no step may begin. It is cheap to call.
  [[nodiscard]] bool is_paused() const noexcept;
  [[nodiscard]] std::optional<GroupEnd> end() const;
  /// Returns when any worker of the job last made progress. It takes no lock.
  [[nodiscard]] std::chrono::steady_clock::time_point last_progress() const noexcept;
  /// Returns the oldest pending level request, if the run is training and its level can change. Returns nullopt if a
  /// membership view later than `followed` is known, because that view may have changed what needs to be done.
  [[nodiscard]] std::optional<OperatorRequest> level_request(std::uint32_t followed) const;
  /// Calls `wake` whenever the membership view, the pause state, `end()` or the level request changes, until the
  /// returned handle is destroyed. `wake` must not block, but may call the const methods.
  [[nodiscard]] std::shared_ptr<void> on_change(std::function<void()> wake);
  /// Calls `follow` at once and whenever the readers change, until the returned handle is destroyed. There can be only
  /// one such listener, and it must not call the group.
  [[nodiscard]] std::shared_ptr<void> on_readers_change(std::function<void(const ReaderList&)> follow);

  // -- events from this worker, of which only `give_up()` blocks --
  /// Reports the progress of this worker's training. `place` completes the phrase "while rank 0 was ...", or is empty
  /// to keep the previous phrase. While no training is running, report a heartbeat with `owes` false, which means that
  /// no progress is expected.
  void report(const Heartbeat& heartbeat, std::string place);
  /// Reports that this leaving worker has handed over its blocks. A `kLeft` view follows.
  void depart();
  /// Proposes a change of levels or block owners (see `is_order()`) as the successor of the view with epoch `after`,
  /// once no verdict or request is pending. Does nothing if that view is not in stage `kTraining`, or already has a
  /// successor or such a proposal. The workers reconnect under the new view, as they do after a
  /// join.
  void propose_order(std::uint32_t after, RosterChange change, std::string evidence, std::string order);
  /// Call this once the configuration is final. Settings that depend on the data may be chosen after the rendezvous.
  void apply_final_config();
  /// Replies to the `level_request()` called `name`. See `run_keys::answer` for the meaning of `words`.
  void answer_level_request(std::string name, std::string words);
  /// Reports that this worker's own work has failed, which ends the run for all. Does nothing if `end()` has a value.
  void give_up(const FailRun& why);

  // -- agreement: each method blocks, and throws if this worker's membership ends --
  /// Proposes a view with `stage` as the successor of `from`, with `note` unless that is empty. Returns the actual
  /// successor, which differs if another proposal was written first.
  Roster advance(const Roster& from, RunStage stage, const std::string& note = {});
  /// Waits for the successor of `from` without a time limit, and returns it. Returns `from` if its stage is `kDone`.
  Roster await_next(const Roster& from);
  /// Reports that the collectives of `from` have failed or could not be connected. `suspects` are rank numbers, not
  /// positions in the view. Returns when a later view calls for new connections (see `Roster::formed`), or the run is
  /// done.
  void await_verdict(const Roster& from, const Failure& failure, const std::vector<Rank>& suspects);
  /// Checks with the store that this worker is still a member, unless the run cannot continue without it anyway. Call
  /// this before an irreversible action.
  void confirm_membership();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

/// Returns the last view up to `roster` in stage `kStarting`, in which all workers received their starting state.
[[nodiscard]] Roster last_starting_roster(const Group& group, const Roster& roster);

}  // namespace concerto
