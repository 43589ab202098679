// The membership logic of one incarnation of a worker. It decides which workers to suspect, which membership view to
// propose next, whether this worker may work, and when its membership ends. It is a pure state machine. A driver
// advances the time, reports events, calls `decide()`, and carries out the requested actions.
//
// - Nothing takes effect until it has been read from the store, and every write is followed by a read, whatever its
//   result. The next write is always derived from what was read, so lost replies and late writes need no special
//   handling.
// - A suspect is evicted if its launcher reports its death, or if two observers suspect it. One of the observers may be
//   a launcher. If two workers suspect only each other, they count as the two observers of their link. The one that
//   joined later is then evicted, or the higher rank if they joined together. If only one of them suspects the other,
//   the suspect decides which of them goes, and thereby proves that it is alive.
// - The lease acts as a fence. Without it, a member begins no step and judges no other worker until it has read the
//   membership views again.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/log.hpp"

#include "cluster/membership/group_end.hpp"
#include "cluster/membership/peer_monitor.hpp"
#include "cluster/membership/roster.hpp"
#include "cluster/membership/run_records.hpp"

namespace concerto {

struct MemberOptions {
  RankLife self;
  /// The fewest workers with which the run continues. 0 means that the first suspicion ends the run.
  Rank min_ranks = 0;
  DetectorLimits limits;
  Tick store_silence{60'000};
  std::string store = "the store";  ///< The name of the store in messages.
  std::string store_remedy;         ///< Advice that is appended to the message that the store is unresponsive.
  /// Advice that is appended to the message that a joining worker could not reach a member.
  std::string connect_remedy;
  /// Returns the host of a rank for messages. If it is unset or returns an empty string, the host is omitted.
  std::function<std::string(Rank)> host;
  /// Whether the store runs in this worker's own launcher, which does not respond while it is suspended. If so, a sole
  /// member waits for the store without a time limit.
  bool has_own_store = false;
  std::string level_refusal{};  ///< The reason why the level of this run cannot change, or empty if it can.
  /// Returns how many workers are needed to hold the model, given the note of a membership view in stage `kTraining`.
  /// If it is unset, one worker is enough.
  std::function<Rank(const std::string& note)> least_workers{};
  /// Whether this worker may join while the others still load the data, in place of an initial worker that was lost.
  bool replaces_founder = false;
};

struct StoreCall {
  enum class Kind : std::uint8_t {
    kRead,    ///< List the keys under `run_keys::kAll`.
    kCreate,  ///< Write the key by compare-and-swap, only if it does not exist.
    kPut,     ///< Write the key under this worker's lease.
    kErase,
  };
  Kind kind = Kind::kRead;
  std::string key{};
  std::string value{};
};

struct MemberLine {
  LogLevel level = LogLevel::kInfo;
  std::string text;
};

class Member {
 public:
  /// `records` must contain a membership view, and must have just been read from the store. If the newest view lacks
  /// this incarnation, the worker tries to join.
  Member(MemberOptions options, RunRecords records, Tick now);

  /// Advances the time. Call this before reporting any event, and at least every `times().tick_every`.
  void pass_time(Tick now);
  /// Decides what to do next. Call this after reporting any event.
  void decide();

  // -- events from the store and from other workers --
  void watched(const StoreEvent& event);
  /// Takes the listing of the store's keys that is read before watching them for changes.
  void watched(Store::Listing listing);
  /// Takes the result of a successful `kRead` call.
  void listed(Store::Listing listing);
  /// Records the end of the call from `take_call()`, unless it ended with `listed()`.
  void call_ended(bool has_succeeded);
  /// Records the success of a lease renewal that started at `began`. `is_behind` tells whether the store then had a
  /// membership view that this worker did not know before the renewal.
  void renewed(Tick began, bool is_behind);
  /// Records that the store has rejected this worker permanently.
  void store_lost(const std::string& message);
  /// Returns the monitor, to which the driver reports heartbeats and closed connections.
  [[nodiscard]] PeerMonitor& monitor() noexcept { return monitor_; }
  [[nodiscard]] const PeerMonitor& monitor() const noexcept { return monitor_; }

  // -- events from this worker, which cluster/membership/group.hpp describes --
  void has_channels(bool has) noexcept { has_channels_ = has; }
  void report(const Heartbeat& heartbeat, std::string place);
  /// Records that this joining worker is compatible with the members of the membership view `epoch`.
  void suits(std::uint32_t epoch) noexcept { suited_epoch_ = epoch; }
  void advance(std::uint32_t from, RunStage stage, std::string note);
  void offer(std::uint32_t after, RosterChange change, std::string evidence, std::string order);
  /// Replaces MemberOptions::level_refusal.
  void refuse_levels(std::string why) { options_.level_refusal = std::move(why); }
  /// Replies to the request from `level_to_set()`, if no membership view is going to grant it.
  void answer(std::string name, std::string words);
  void collective_failed(std::uint32_t formed, const Failure& failure, const std::vector<Rank>& suspects);
  void depart();
  void give_up(const FailRun& why);
  /// Records that this worker has been asked to stop.
  void hurry();
  /// Starts a check that this worker is still a member. Returns the ticket for `is_confirmed()`.
  [[nodiscard]] std::uint64_t confirm();
  /// Records the result of checking the request from `rollback_to_check()`. An empty `refusal` allows the rollback.
  void rollback_checked(std::string name, std::string refusal);

  // -- actions for the driver --
  [[nodiscard]] bool has_call() const noexcept { return next_call_.has_value(); }
  /// Returns the next call to make to the store, if any. No further call is returned until `listed()` or
  /// `call_ended()`.
  [[nodiscard]] std::optional<StoreCall> take_call();
  /// Returns the heartbeat to send to all `channel_peers()`, if one is due.
  [[nodiscard]] std::optional<Beat> take_beat();
  [[nodiscard]] std::vector<MemberLine> take_lines();
  [[nodiscard]] const std::vector<RankLife>& channel_peers() const noexcept { return channel_peers_; }
  [[nodiscard]] std::optional<OperatorRequest> rollback_to_check() const;
  /// Returns the pending level request, which the coordinator of the training serves with `offer()` or `answer()`.
  [[nodiscard]] std::optional<OperatorRequest> level_to_set() const;

  // -- queries --
  [[nodiscard]] const DetectorTimes& times() const noexcept { return monitor_.times(); }
  [[nodiscard]] const RunRecords& records() const noexcept { return records_; }
  [[nodiscard]] const Roster& roster() const noexcept { return unrecorded_ ? *unrecorded_ : records_.rosters().back(); }
  [[nodiscard]] Beat beat() const;
  [[nodiscard]] bool has_joined() const noexcept { return has_joined_; }
  [[nodiscard]] Tick works_until() const noexcept { return works_until_; }
  [[nodiscard]] bool is_paused() const noexcept { return is_paused_; }
  /// Returns whether this worker is known to be a member since `confirm()` returned `ticket`. That is the case if the
  /// membership views have been read since then, if `min_ranks` is 0, or if the run is done. Returns false once `end()`
  /// is set.
  [[nodiscard]] bool is_confirmed(std::uint64_t ticket) const noexcept;
  [[nodiscard]] const std::optional<GroupEnd>& end() const noexcept { return end_; }
  /// Returns whether this worker's membership has ended or the run is done.
  [[nodiscard]] bool is_over() const noexcept { return end_ || roster().stage == RunStage::kDone; }

 private:
  using Peer = PeerMonitor::Peer;
  using Sign = PeerMonitor::Sign;
  // The times below are on the clock of `PeerMonitor::awake()`, except that `now_`, `next_beat_`, `works_until_`,
  // `unread_renewal_` and `read_renewal_` are on the clock given to `pass_time()`.
  struct Advance {
    std::uint32_t from = 0;
    RunStage stage = RunStage::kTraining;
    std::string note;
    Tick at{0};
  };
  struct FailedCollective {
    Failure failure;
    std::vector<Rank> suspects;
    Tick at{0};
  };

  // Defined in member.cpp: following the records, the lease, and the end of the membership.
  void absorb();
  void enter(const Roster& next);
  void announce(const Roster& next);
  void choose_peers();
  void extend_lease(Tick began);
  void miss_store();
  void cut_off(const std::string& why);
  void finish(GroupEnd::Kind kind, FailRun why);
  void fail(FailRun why);
  [[nodiscard]] std::optional<StoreCall> choose_call();
  [[nodiscard]] Tick since(Tick at) const noexcept { return monitor_.awake() - at; }
  [[nodiscard]] bool survives_losses() const noexcept;
  [[nodiscard]] bool is_first() const noexcept;
  [[nodiscard]] bool is_leaving() const noexcept;
  [[nodiscard]] std::string name(Rank rank) const;
  [[nodiscard]] std::string here() const;

  // Defined in member_verdicts.cpp: deciding which workers are lost.
  [[nodiscard]] std::vector<Rank> accusers(RankLife suspect) const;
  [[nodiscard]] bool is_anybody_missed() const;
  [[nodiscard]] std::optional<StoreCall> update_suspicions() const;
  [[nodiscard]] std::optional<Roster> find_loss();
  [[nodiscard]] std::optional<Roster> judge(const Peer& suspect);
  void note_accuser();
  [[nodiscard]] std::optional<Roster> answer_accuser();
  /// Returns the epoch of the first membership view that contains the current incarnation of `rank`.
  [[nodiscard]] std::uint32_t member_since(Rank rank) const;
  [[nodiscard]] std::optional<Roster> judge_collective(const FailedCollective& failed);
  [[nodiscard]] FailRun blame_for(const FailedCollective& failed) const;
  /// Returns a membership view that evicts `life`. If the run cannot continue without it, fails the run and returns
  /// nullopt. `state` is a word for the message, such as "dead".
  [[nodiscard]] std::optional<Roster> expel(RankLife life, const char* state, const std::string& evidence, Tick took);

  // Defined in member_changes.cpp: changes that a worker or an operator requests.
  [[nodiscard]] Roster successor(RosterChange change, RankLife subject = {}, std::string evidence = {}) const;
  [[nodiscard]] static StoreCall propose(const Roster& next);
  [[nodiscard]] std::optional<Roster> own_change() const;
  [[nodiscard]] std::optional<StoreCall> try_to_join();
  [[nodiscard]] std::optional<StoreCall> serve(const OperatorRequest& request) const;
  [[nodiscard]] std::optional<StoreCall> answer_level_request() const;
  [[nodiscard]] std::string refuse_leave(RankLife leaver) const;
  [[nodiscard]] Rank least_workers() const;

  MemberOptions options_;
  RunRecords records_;
  PeerMonitor monitor_;
  Tick now_;
  std::size_t entered_;  ///< The number of membership views that have been applied.
  Tick entered_at_{0};
  bool has_joined_;
  bool is_paused_ = false;
  bool has_handed_over_ = false;
  std::uint32_t suited_epoch_ = 0;
  /// The membership changes up to this view's epoch have been logged by some coordinator.
  std::uint32_t announced_ = 0;
  std::optional<Roster> unrecorded_;  ///< The final `kDone` view, if the store did not accept it in time.
  std::optional<GroupEnd> end_;
  std::vector<MemberLine> lines_;

  Rank accuser_ = kNoRank;  ///< The member that suspects this worker, if there is exactly one.
  Tick accused_at_{0};

  std::vector<RankLife> channel_peers_;
  bool has_channels_ = false;
  Tick next_beat_{0};
  Heartbeat node_;
  std::uint64_t job_progress_ = 0;
  std::string place_ = "in the setup phase";
  Tick moved_at_{0};
  /// The highest training epoch that this worker has reported since the run last started.
  std::uint32_t furthest_epoch_ = 0;
  std::uint32_t reconnections_ = 0;      ///< The number of consecutive reconnections without a new training epoch.
  std::uint32_t epochs_since_join_ = 0;  ///< The number of training epochs begun since any worker last joined.

  Tick works_until_;
  Tick renewed_at_{0};
  /// The start time of a lease renewal that takes effect only after the next read of the store.
  std::optional<Tick> unread_renewal_;
  /// The start time of a lease renewal that takes effect when the current read of the store completes.
  std::optional<Tick> read_renewal_;

  std::optional<StoreCall> next_call_;
  bool is_calling_ = false;
  bool must_read_ = false;
  Tick retry_at_{0};
  Tick read_at_{0};
  std::uint64_t reads_begun_ = 0;
  std::uint64_t last_read_ = 0;

  std::optional<Advance> advance_;
  std::optional<FailedCollective> collective_;
  std::optional<FailRun> failure_;  ///< The failure that must be written to the store.
  /// The time at which this worker gave up. It then waits only briefly for the store.
  std::optional<Tick> gave_up_at_;
  std::optional<Tick> hurried_at_;
  std::string checked_request_;
  std::string rollback_refusal_;
  std::optional<Roster> offer_;  ///< The offered membership view for the next epoch.
  std::string answered_request_;
  std::string answer_;
};

}  // namespace concerto
