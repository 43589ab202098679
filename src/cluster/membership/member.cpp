// The part of `Member` that deals with the store. It follows the records, tracks the lease, chooses the next call, and
// ends the membership.
#include "cluster/membership/member.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include <fmt/format.h>

#include "comm/run_keys.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// How long a worker waits for the store if only its final record (a failure or `kDone`) remains to be written.
constexpr Tick kFinalWriteTimeout{2'000};
/// In larger runs, each worker monitors only its neighbors, so that the total work is linear in the number of workers
/// rather than quadratic.
constexpr std::size_t kMaxWorkersForFullMonitoring = 16;
constexpr std::size_t kObservers = 2;

/// Returns all members except `rank` in ring order, starting with the one after `rank`.
std::vector<RankLife> members_in_ring_order(const Roster& roster, Rank rank) {
  std::vector<RankLife> ring;
  ring.reserve(roster.members.size());
  for (const RosterMember& member : roster.members) {
    if (member.rank != rank) ring.push_back({member.rank, member.incarnation});
  }
  std::rotate(ring.begin(), std::ranges::upper_bound(ring, rank, {}, &RankLife::rank), ring.end());
  return ring;
}

/// Returns the members that `rank` monitors or is monitored by, assuming that it is a member.
std::vector<RankLife> neighbours_of(const Roster& roster, Rank rank) {
  std::vector<RankLife> ring = members_in_ring_order(roster, rank);
  if (ring.size() >= kMaxWorkersForFullMonitoring) ring.erase(ring.begin() + kObservers, ring.end() - kObservers);
  return ring;
}

bool contains_incarnation(const std::vector<RankLife>& lives, RankLife life) {
  return std::ranges::find(lives, life) != lives.end();
}

}  // namespace

Member::Member(MemberOptions options, RunRecords records, Tick now)
    : options_(std::move(options)),
      records_(std::move(records)),
      monitor_(options_.limits, now),
      now_(now),
      entered_(records_.rosters().size()),
      has_joined_(records_.rosters().at(entered_ - 1).has(options_.self.rank, options_.self.incarnation)),
      works_until_(now + monitor_.times().pause_after) {
  absorb();
}

// ---- records ----

void Member::watched(const StoreEvent& event) {
  if (is_over()) return;
  records_.take(event);
  absorb();
}

void Member::watched(Store::Listing listing) {
  if (is_over()) return;
  records_.take(std::move(listing));
  absorb();
}

void Member::listed(Store::Listing listing) {
  watched(std::move(listing));
  is_calling_ = false;
  last_read_ = reads_begun_;
  read_at_ = monitor_.awake();
  if (const auto began = std::exchange(read_renewal_, std::nullopt)) extend_lease(*began);
}

void Member::absorb() {
  while (entered_ < records_.rosters().size() && !end_) enter(records_.rosters()[entered_++]);
  if (const auto& failure = records_.failure()) {
    FailRun why = failure->why;
    if (planted(NodeBug::kBlameReporter)) why.blamed = failure->author;
    // A worker that blames itself does not name itself in its message, so add the name. A message that blames another
    // worker already names that worker.
    if (why.blamed != kNoRank && why.blamed == failure->author && why.blamed != options_.self.rank) {
      why.failure.message = fmt::format("{} failed: {}", name(why.blamed), why.failure.message);
    }
    finish(GroupEnd::Kind::kFailed, std::move(why));
  }
  if (!has_joined_ && roster().stage > RunStage::kTraining && !planted(NodeBug::kJoinAtAnyStage)) {
    finish(GroupEnd::Kind::kTooLate, {{FailureKind::kAborted, "training ended before this worker joined"}});
  }
  note_accuser();
  choose_peers();
}

void Member::enter(const Roster& next) {
  const auto [rank, life] = options_.self;
  offer_.reset();
  entered_at_ = monitor_.awake();
  if (!next.has(rank, life)) {
    if (!has_joined_) return;
    const bool has_left = next.change == RosterChange::kLeft;
    const std::string why =
        has_left ? fmt::format("rank {} has handed over its blocks as requested", rank)
                 : fmt::format("rank {} was evicted and fenced off, and the run continues without it: {}", rank,
                               next.evidence);
    finish(has_left ? GroupEnd::Kind::kLeft : GroupEnd::Kind::kExpelled, {{FailureKind::kLost, why}});
    return;
  }
  has_joined_ = true;
  next_beat_ = now_;
  reconnections_ = next.change == RosterChange::kReconnected ? reconnections_ + 1 : 0;
  if (next.change == RosterChange::kJoined) epochs_since_join_ = 0;
  if (next.stage == RunStage::kStarting && reconnections_ == 0) furthest_epoch_ = 0;
  if (next.formed == next.epoch) {
    collective_.reset();
    monitor_.excuse_stalls();
  }
  if (!next.members[next.index_of(rank).value_or(0)].is_leaving) has_handed_over_ = false;
  announce(next);
}

/// Logs the change if this worker is the coordinator. If several workers die at once, the previous coordinator may be
/// among them, so this also logs the losses that the previous coordinator did not log.
void Member::announce(const Roster& next) {
  if (next.change != RosterChange::kLost) {
    announced_ = next.epoch - 1;
  } else if (const Peer* lost = monitor_.peer(next.subject.rank); lost != nullptr && lost->last) {
    if (next.subject.rank < next.members.front().rank) announced_ = std::max(announced_, lost->last->roster);
  }
  if (next.members.front().rank != options_.self.rank) return;
  for (std::uint32_t at = std::min(announced_, next.epoch - 1); at < next.epoch; ++at) {
    const Roster& said = records_.rosters()[at];
    const bool is_loss = said.change == RosterChange::kLost;
    if (!is_loss && (said.epoch != next.epoch || said.change == RosterChange::kAdvanced)) continue;
    const bool is_fault = is_loss || said.change == RosterChange::kReconnected;
    lines_.push_back({is_fault ? LogLevel::kWarning : LogLevel::kInfo, describe(said)});
  }
  announced_ = next.epoch;
}

void Member::choose_peers() {
  std::vector<RankLife> followed = members_in_ring_order(roster(), options_.self.rank);
  if (followed.size() >= kMaxWorkersForFullMonitoring) {
    // If a neighbor is suspected, the workers that it monitors need another observer. Suspected neighbors therefore do
    // not count toward `kObservers`.
    auto end = followed.begin();
    for (std::size_t sound = 0; sound < kObservers && end != followed.end(); ++end) {
      if (!has_joined_ || accusers(*end).empty() || planted(NodeBug::kObserveNoFurther)) ++sound;
    }
    // Also monitor the workers that suspect this one, because a broken link must be seen from both ends.
    const std::vector<Rank> mine = accusers(options_.self);
    const auto is_far = [&](RankLife life) { return std::ranges::count(mine, life.rank) == 0; };
    followed.erase(std::remove_if(end, followed.end(), is_far), followed.end());
  }
  // The initial workers finish the rendezvous only as fast as the store answers them, so they get a grace period.
  monitor_.follow(followed, roster().epoch == 1 ? options_.store_silence : Tick{0});

  // A channel stays open while its peer is a member or an applicant, because closing it would look like a death.
  std::erase_if(channel_peers_, [&](RankLife life) {
    return !roster().has(life.rank, life.incarnation) && !contains_incarnation(records_.applicants(), life);
  });
  std::vector<RankLife> wanted = neighbours_of(roster(), options_.self.rank);
  for (const RankLife applicant : records_.applicants()) {
    if (contains_incarnation(neighbours_of(roster(), applicant.rank), options_.self)) wanted.push_back(applicant);
  }
  for (const RankLife life : wanted) {
    if (!contains_incarnation(channel_peers_, life)) channel_peers_.push_back(life);
  }
}

// ---- lease and end ----

void Member::pass_time(Tick now) {
  now_ = now;
  monitor_.pass_time(now);
  if (is_paused_ || now < works_until_ || is_over() || planted(NodeBug::kNeverPause)) return;
  is_paused_ = true;
  const std::chrono::duration<double> age = now - works_until_ + times().pause_after;
  lines_.push_back(
      {LogLevel::kWarning, fmt::format("rank {} is pausing: its lease has not been renewed by {} for {:.1f} s",
                                       options_.self.rank, options_.store, age.count())});
}

void Member::renewed(Tick began, bool is_behind) {
  // After a pause, this worker's copy of the records may also lack recent suspicions, so read the store first.
  if ((is_behind || is_paused_) && !planted(NodeBug::kResumeUnread)) {
    unread_renewal_ = began;
    must_read_ = true;
  } else {
    extend_lease(began);
  }
}

void Member::extend_lease(Tick began) {
  if (is_over()) return;
  if (planted(NodeBug::kLeaseFromAnswer)) began = now_;
  works_until_ = std::max(works_until_, began + times().pause_after);
  if (now_ >= works_until_) return;
  renewed_at_ = monitor_.awake();
  if (!std::exchange(is_paused_, false)) return;
  if (!planted(NodeBug::kJudgeOwnOutage)) monitor_.excuse_all();
  moved_at_ = entered_at_ = accused_at_ = monitor_.awake();
  if (collective_) collective_->at = monitor_.awake();
  lines_.push_back({LogLevel::kInfo, fmt::format("rank {} is resuming: its lease was renewed", options_.self.rank)});
}

void Member::miss_store() {
  const bool is_finished = advance_ && advance_->stage == RunStage::kDone && advance_->from == roster().epoch;
  if (is_finished && !planted(NodeBug::kNeedStoreForDone)) {
    if (since(advance_->at) >= kFinalWriteTimeout) unrecorded_ = own_change();
    return;
  }
  if (failure_ && gave_up_at_ && since(*gave_up_at_) >= kFinalWriteTimeout) {
    finish(survives_losses() ? GroupEnd::Kind::kCutOff : GroupEnd::Kind::kFailed, *failure_);
  }
  if (!survives_losses() && roster().stage == RunStage::kPublishing) {
    // The members have nothing left to agree on, so an unresponsive store no longer ends the run.
    if (failure_ && !gave_up_at_) gave_up_at_ = monitor_.awake();
    return;
  }
  const Tick silence = since(renewed_at_);
  const bool has_limit =
      (!options_.has_own_store || roster().members.size() > 1) && !planted(NodeBug::kAwaitStoreForever);
  const bool is_too_long = has_limit && silence > std::max(options_.store_silence, 2 * times().renew_every);
  if (!is_too_long && !(hurried_at_ && std::min(silence, since(*hurried_at_)) > times().lease)) return;
  if (planted(NodeBug::kPauseForever)) return;
  cut_off(fmt::format("{} has not responded for {:.1f} s{}", options_.store,
                      std::chrono::duration<double>(silence).count(),
                      is_too_long ? options_.store_remedy : ", and this worker was asked to stop"));
}

void Member::store_lost(const std::string& message) {
  if (!is_over() && roster().stage != RunStage::kPublishing) cut_off(message);
}

void Member::cut_off(const std::string& why) {
  finish(survives_losses() ? GroupEnd::Kind::kCutOff : GroupEnd::Kind::kFailed,
         {{FailureKind::kLost, fmt::format("the rendezvous store was lost {}: {}", here(), why)}});
}

void Member::finish(GroupEnd::Kind kind, FailRun why) {
  if (!end_) end_ = {kind, std::move(why)};
}

void Member::fail(FailRun why) {
  if (!failure_) failure_ = std::move(why);
}

// ---- calls ----

void Member::decide() {
  next_call_.reset();
  if (is_over()) return;
  monitor_.judge();
  for (const Peer& peer : monitor_.peers()) {
    if (peer.last) job_progress_ = std::max(job_progress_, peer.last->job_progress);
  }
  std::optional<StoreCall> call = choose_call();
  miss_store();
  if (is_over() || is_calling_ || since(retry_at_) < Tick{0}) return;
  // A watch of the store can hang if its etcd server is cut off. A worker that waits for another worker's record
  // therefore also polls the store.
  const bool is_waiting = collective_ || !has_joined_ || is_anybody_missed();
  if (must_read_ || (!call && is_waiting && since(read_at_) >= times().poll_every)) call = StoreCall{};
  next_call_ = std::move(call);
}

std::optional<StoreCall> Member::choose_call() {
  std::optional<Roster> next;
  std::optional<StoreCall> call;
  if (!failure_ && !has_joined_) call = try_to_join();
  const bool needs_lease = survives_losses() || roster().stage != RunStage::kPublishing;
  if (!failure_ && has_joined_ && !(is_paused_ && needs_lease)) {
    next = find_loss();
    if (!next && collective_) next = judge_collective(*collective_);
    if (!next) next = own_change();
    if (!next) call = update_suspicions();
    if (const auto& request = records_.request(); !next && !call && request && is_first()) call = serve(*request);
    if (!next && !call) call = answer_level_request();
    // Level changes and block moves come last, because a stream of them could starve the rest.
    if (!next && !call) next = offer_;
  }
  if (!failure_) return next ? propose(*next) : call;
  std::string key = run_keys::failure_of(options_.self.rank, options_.self.incarnation);
  // If this failure is already in the store and has not ended the run, this worker was not a member when it was
  // written. The failure of a joining worker only withdraws its request to join.
  if (records_.value(key) != nullptr) finish(GroupEnd::Kind::kCutOff, *failure_);
  return StoreCall{StoreCall::Kind::kCreate, std::move(key), encode_failure(*failure_)};
}

std::optional<StoreCall> Member::take_call() {
  if (!next_call_) return std::nullopt;
  is_calling_ = true;
  if (next_call_->kind == StoreCall::Kind::kRead) {
    must_read_ = false;
    ++reads_begun_;
    read_renewal_ = std::exchange(unread_renewal_, std::nullopt);
  }
  return std::exchange(next_call_, std::nullopt);
}

void Member::call_ended(bool has_succeeded) {
  is_calling_ = false;
  if (has_succeeded || !planted(NodeBug::kSwapAgainUnread)) must_read_ = true;
  if (!has_succeeded) retry_at_ = monitor_.awake() + times().tick_every;
}

// ---- this worker ----

void Member::report(const Heartbeat& heartbeat, std::string place) {
  if (heartbeat != node_) moved_at_ = monitor_.awake();
  if (heartbeat.progress != node_.progress) ++job_progress_;
  node_ = heartbeat;
  if (!place.empty()) place_ = std::move(place);
  if (heartbeat.epoch <= furthest_epoch_) return;
  furthest_epoch_ = heartbeat.epoch;
  ++epochs_since_join_;
  reconnections_ = 0;
}

void Member::advance(std::uint32_t from, RunStage stage, std::string note) {
  advance_ = {from, stage, std::move(note), monitor_.awake()};
}

void Member::collective_failed(std::uint32_t formed, const Failure& failure, const std::vector<Rank>& suspects) {
  if (formed != roster().formed || collective_) return;
  collective_ = {failure, suspects, monitor_.awake()};
  node_.owes = false;
  for (const Rank rank : suspects) monitor_.lost_touch(rank);
}

void Member::depart() {
  has_handed_over_ = is_leaving();
}

void Member::give_up(const FailRun& why) {
  fail(why);
  if (!gave_up_at_) gave_up_at_ = monitor_.awake();
}

void Member::hurry() {
  if (!hurried_at_) hurried_at_ = monitor_.awake();
}

std::uint64_t Member::confirm() {
  must_read_ = must_read_ || survives_losses();
  return reads_begun_ + (planted(NodeBug::kConfirmByOldRead) ? 0 : 1);
}

bool Member::is_confirmed(std::uint64_t ticket) const noexcept {
  return !end_ && (last_read_ >= ticket || !survives_losses() || is_over());
}

Beat Member::beat() const {
  Beat beat{node_, roster().epoch, is_paused_, has_channels_, job_progress_};
  beat.node.incarnation = options_.self.incarnation;
  if (beat.node.epoch == 0) beat.node.epoch = furthest_epoch_;
  return beat;
}

std::optional<Beat> Member::take_beat() {
  if (now_ < next_beat_ || is_over()) return std::nullopt;
  next_beat_ = now_ + times().beat_every - times().tick_every / 2;  // Round to the nearest tick, not up.
  return beat();
}

std::vector<MemberLine> Member::take_lines() {
  return std::exchange(lines_, {});
}

bool Member::survives_losses() const noexcept {
  return options_.min_ranks > 0 && !(planted(NodeBug::kFailWhileLoading) && roster().is_first_start());
}

bool Member::is_first() const noexcept {
  return has_joined_ && roster().members.front().rank == options_.self.rank;
}

bool Member::is_leaving() const noexcept {
  const std::optional<Rank> index = roster().index_of(options_.self.rank);
  return index && roster().members[*index].is_leaving;
}

std::string Member::name(Rank rank) const {
  const std::string host = options_.host ? options_.host(rank) : "";
  return fmt::format("rank {}{}{}", rank, host.empty() ? "" : " on ", host);
}

std::string Member::here() const {
  const bool is_publishing = roster().stage == RunStage::kPublishing;
  return fmt::format("while rank {} was {}", options_.self.rank, is_publishing ? "publishing the result" : place_);
}

}  // namespace concerto
