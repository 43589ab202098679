// One life of a rank as a member of a run: whom it suspects, which roster it proposes next, whether it may work, and
// when it is over. Pure: a driver passes time, tells what has happened, calls decide(), and does what is asked for.
//
// - Nothing is so before it is read from the store; a write, whatever its answer, is followed by a read. What to write
//   is derived anew from what was read, so an answer that is lost and a write that lands late are no special cases.
// - A suspect is expelled on its launcher's word, or when two observers miss it, of which one may be a launcher. Two
//   ranks that miss only each other are the two observers of their link: the later to join goes, else the higher.
//   Where only one misses the other, that other decides which of them goes, and so shows that it lives.
// - The lease fences. Without it a member begins no step and judges nobody, until it has read the rosters again.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/node/group_end.hpp"
#include "concerto/node/peer_monitor.hpp"
#include "concerto/node/roster.hpp"
#include "concerto/node/run_records.hpp"

namespace concerto {

struct MemberOptions {
  RankLife self;
  Rank min_ranks = 0;  ///< 0: the first suspicion ends the run
  DetectorLimits limits;
  Tick store_silence{60'000};
  std::string store = "the store";        ///< its name in messages
  std::string store_remedy;               ///< follows the message that it is silent
  std::string connect_remedy;             ///< follows the message that a joiner has not reached a member
  std::function<std::string(Rank)> host;  ///< for messages; none, or empty: not worth saying
  /// The store is this rank's own launcher, which is silent while it is suspended: a sole member waits for it.
  bool has_own_store = false;
  std::string level_refusal{};  ///< why the level of this run cannot change; empty: it can
  /// How many workers it takes to hold the model, by the note of a roster in kTraining. If empty, one is enough.
  std::function<Rank(const std::string& note)> least_workers{};
  /// Whether this worker may join while the others still load the data, in place of an initial worker that was lost.
  bool replaces_founder = false;
};

struct StoreCall {
  enum class Kind : std::uint8_t {
    kRead,    ///< list run_keys::kAll
    kCreate,  ///< compare-and-swap: only where there is no such key
    kPut,     ///< under this rank's lease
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
  /// `records` have a roster, and the store has just answered. A life that is not in it is a joiner.
  Member(MemberOptions options, RunRecords records, Tick now);

  /// Before anything is told, and at least every times().tick_every.
  void pass_time(Tick now);
  /// After anything was told.
  void decide();

  // -- from the store and the others --
  void watched(const StoreEvent& event);
  /// What a watch begins with.
  void watched(Store::Listing listing);
  /// The answer to a kRead.
  void listed(Store::Listing listing);
  /// Any other end of the call that was taken.
  void call_ended(bool has_succeeded);
  /// A renewal of the lease that began at `began` has succeeded; after it, the store had a roster that was not known
  /// here before it, or not.
  void renewed(Tick began, bool is_behind);
  /// It refuses this rank, for good.
  void store_lost(const std::string& message);
  /// Takes beats, and the ends of connections.
  [[nodiscard]] PeerMonitor& monitor() noexcept { return monitor_; }
  [[nodiscard]] const PeerMonitor& monitor() const noexcept { return monitor_; }

  // -- from this rank; cluster/membership/group.hpp says more --
  void has_channels(bool has) noexcept { has_channels_ = has; }
  void report(const Heartbeat& heartbeat, std::string place);
  /// A joiner suits the members of that roster.
  void suits(std::uint32_t epoch) noexcept { suited_epoch_ = epoch; }
  void advance(std::uint32_t from, RunStage stage, std::string note);
  void offer(std::uint32_t after, RosterChange change, std::string evidence, std::string order, bool reconnects);
  void offer(std::uint32_t after, RosterChange change, std::string evidence, std::string order);
  /// Replaces MemberOptions::level_refusal.
  void refuse_levels(std::string why) { options_.level_refusal = std::move(why); }
  /// To the request that level_to_set() gave, where no roster will grant it.
  void answer(std::string name, std::string words);
  void collective_failed(std::uint32_t formed, const Failure& failure, const std::vector<Rank>& suspects);
  void miss_link(RankLife peer, Tick silence);
  void depart();
  void give_up(const FailRun& why);
  /// It has been asked to stop.
  void hurry();
  /// Returns the ticket for is_confirmed().
  [[nodiscard]] std::uint64_t confirm();
  /// Of the request that rollback_to_check() gave; `refusal` empty: the run can go back.
  void rollback_checked(std::string name, std::string refusal);

  // -- what is asked of the driver --
  [[nodiscard]] bool has_call() const noexcept { return next_call_.has_value(); }
  /// One at a time: there is no other before listed() or call_ended().
  [[nodiscard]] std::optional<StoreCall> take_call();
  /// For all of channel_peers(), when one is due.
  [[nodiscard]] std::optional<Beat> take_beat();
  [[nodiscard]] std::vector<MemberLine> take_lines();
  [[nodiscard]] const std::vector<RankLife>& channel_peers() const noexcept { return channel_peers_; }
  [[nodiscard]] std::optional<OperatorRequest> rollback_to_check() const;
  /// For the coordinator of the training to serve, by offer() or answer().
  [[nodiscard]] std::optional<OperatorRequest> level_to_set() const;

  // -- what is so --
  [[nodiscard]] const DetectorTimes& times() const noexcept { return monitor_.times(); }
  [[nodiscard]] const RunRecords& records() const noexcept { return records_; }
  [[nodiscard]] const Roster& roster() const noexcept { return unrecorded_ ? *unrecorded_ : records_.rosters().back(); }
  [[nodiscard]] Beat beat() const;
  [[nodiscard]] bool has_joined() const noexcept { return has_joined_; }
  [[nodiscard]] Tick works_until() const noexcept { return works_until_; }
  [[nodiscard]] bool is_paused() const noexcept { return is_paused_; }
  /// The rosters have been read since the ticket was drawn, or cannot go on without this rank.
  [[nodiscard]] bool is_confirmed(std::uint64_t ticket) const noexcept;
  [[nodiscard]] const std::optional<GroupEnd>& end() const noexcept { return end_; }
  /// Ended, or done.
  [[nodiscard]] bool is_over() const noexcept { return end_ || roster().stage == RunStage::kDone; }

 private:
  using Peer = PeerMonitor::Peer;
  using Sign = PeerMonitor::Sign;
  // Times are those of PeerMonitor::awake(), but for the lease's.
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

  // member.cpp: records, lease and end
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

  // member_verdicts.cpp: who is lost
  [[nodiscard]] std::vector<Rank> accusers(RankLife suspect) const;
  [[nodiscard]] bool is_anybody_missed() const;
  [[nodiscard]] std::optional<StoreCall> update_suspicions() const;
  [[nodiscard]] std::optional<Roster> find_loss();
  [[nodiscard]] std::optional<Roster> judge(const Peer& suspect);
  void note_accuser();
  [[nodiscard]] std::optional<Roster> answer_accuser();
  /// The epoch of the first roster that has the present life of that member.
  [[nodiscard]] std::uint32_t member_since(Rank rank) const;
  [[nodiscard]] std::optional<Roster> judge_collective(const FailedCollective& failed);
  [[nodiscard]] FailRun blame_for(const FailedCollective& failed) const;
  /// Nothing, and the run fails, where it cannot do without that life. `state`: "dead".
  [[nodiscard]] std::optional<Roster> expel(RankLife life, const char* state, const std::string& evidence, Tick took);

  // member_changes.cpp: what is asked for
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
  std::size_t entered_;  ///< of the rosters
  Tick entered_at_{0};
  bool has_joined_;
  bool is_paused_ = false;
  bool has_handed_over_ = false;
  std::uint32_t suited_epoch_ = 0;
  std::uint32_t announced_ = 0;       ///< up to that epoch some first member has said the changes
  std::optional<Roster> unrecorded_;  ///< kDone, which the store did not take
  std::optional<GroupEnd> end_;
  std::vector<MemberLine> lines_;

  Rank accuser_ = kNoRank;  ///< the only member that misses this one
  Tick accused_at_{0};
  RankLife unlinked_;  ///< as of miss_link()

  std::vector<RankLife> channel_peers_;
  bool has_channels_ = false;
  Tick next_beat_{0};
  Heartbeat node_;
  std::uint64_t job_progress_ = 0;
  std::string place_ = "in the setup phase";
  Tick moved_at_{0};
  std::uint32_t furthest_epoch_ = 0;     ///< of training
  std::uint32_t reconnections_ = 0;      ///< since the run last got further
  std::uint32_t epochs_since_join_ = 0;  ///< of any rank

  Tick works_until_;
  Tick renewed_at_{0};
  std::optional<Tick> unread_renewal_;  ///< counts from the next read on
  std::optional<Tick> read_renewal_;    ///< counts when the read under way is answered

  std::optional<StoreCall> next_call_;
  bool is_calling_ = false;
  bool must_read_ = false;
  Tick retry_at_{0};
  Tick read_at_{0};
  std::uint64_t reads_begun_ = 0;
  std::uint64_t last_read_ = 0;

  std::optional<Advance> advance_;
  std::optional<FailedCollective> collective_;
  std::optional<FailRun> failure_;  ///< to be written
  std::optional<Tick> gave_up_at_;  ///< then it hardly waits for the store
  std::optional<Tick> hurried_at_;
  std::string checked_request_;
  std::string rollback_refusal_;
  std::optional<Roster> offer_;  ///< of the next epoch
  std::string answered_request_;
  std::string answer_;
};

}  // namespace concerto
