// Implements the sentinel's permits, which allow a worker to run steps for a limited time (see sentinel.hpp). Owners
// track the drift of their blocks' replicas, and readers turn the owners' answers into permits.
#include "cluster/control/sentinel/sentinel.hpp"

#include <algorithm>
#include <cmath>
#include <utility>
#include <variant>

#include "cluster/control/sentinel/sentinel_bugs.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

// Fractions of the time limit T (`within_seconds`).
// How long a confirmation of low drift is valid. The rest allows for differing clock rates.
constexpr double kPermitShare = 0.95;
constexpr double kRenewalShare = 0.45;
// How long drift may exceed its limit before an alarm. The rest is time to repair the drift.
constexpr double kAlarmShare = 0.5;
constexpr double kMinIntervalShare = 0.1;

constexpr double kSlowestClockRate = 0.99;
constexpr double kSurveySeconds = 0.02;
constexpr double kDriftSmoothingSeconds = 0.2;
constexpr std::uint32_t kMaxExpiredAnswers = 3;

}  // namespace

Sentinel::Sentinel(const SentinelOptions& options, std::span<const ReplicatedBlock> blocks, Rank ranks)
    : options_(options),
      blocks_(blocks.begin(), blocks.end()),
      terms_(blocks.size()),
      ledgers_(blocks.size()),
      readers_(ranks),
      owners_(ranks),
      vouched_at_(options.exact_at.value_or(kNever)),
      reports_(ranks) {}

void Sentinel::membership(const Membership& record) {
  if (record.epoch <= record_ || record.places.empty() || !record.has(options_.self)) return;
  // If the workers were taking turns, another worker may still be running its steps. That turn is over once the worker
  // has answered under the new `Membership`, so the earlier confirmations of low drift are discarded.
  if (is_synchronizing() && directive_.synchronization.alarm.cause == AlarmCause::kRoundTrip) vouched_at_ = kNever;
  if (is_synchronizing() && planted(SentinelBug::kStayStopped)) directive_record_ = record.epoch;
  record_ = record.epoch;
  members_.clear();
  for (Rank r = 0; r < record.members.size(); ++r) {
    if (record.has(r)) members_.push_back(r);
  }
  watcher_ = members_.front();
  peers_ = members_;
  std::erase(peers_, options_.self);
  own_.clear();
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    terms_[b] = record.places[b].term;
    if (blocks_[b].is_read_by_all && record.places[b].owner == options_.self) own_.push_back(b);
  }
  std::ranges::fill(owners_, Owner{});
  alarm_ = {};
}

void Sentinel::moved(BlockId block, const Version& version, double distance, double norm, double now) {
  if (!blocks_[block].is_read_by_all) return;
  ledgers_[block].moved(version, distance, norm, now);
  // Record the peak now, because the replicas may receive this version before the next `survey()` measures the drift.
  if (!peers_.empty() && std::isfinite(distance / norm)) measures_.peak = std::max(measures_.peak, distance / norm);
}

void Sentinel::received(Rank peer, const SentinelMessage& message, double now) {
  if (message.record < record_) return;
  if (const auto* question = std::get_if<PermitQuestion>(&message.body)) {
    Reader& reader = readers_[peer];
    if (std::pair(message.record, question->asked_at) < std::pair(reader.record, reader.asked_at)) return;
    reader = {message.record, question->asked_at, now, true, true};
  } else if (const auto* answer = std::get_if<PermitAnswer>(&message.body)) {
    if (message.record == record_) take_answer(peer, *answer, now);
  } else if (const auto* directive = std::get_if<SyncDirective>(&message.body)) {
    take_directive(message.record, *directive, now);
  } else if (const auto* report = std::get_if<SyncReport>(&message.body)) {
    Reported& known = reports_[peer];
    if (std::pair(message.record, report->serial) < std::pair(known.record, known.report.serial)) return;
    known = {message.record, *report};
  }
}

void Sentinel::reachable(Rank peer, SentinelEffects& out) {
  if (!options_.is_enforced || record_ == 0) return;
  if (!planted(SentinelBug::kForgetLostQuestion)) {
    owners_[peer].is_asked = false;
    owners_[peer].asked_at = kNever;
  }
  readers_[peer].is_waiting = true;
  if (watcher_ == options_.self && serial() > 0) out.sends.push_back({peer, {record_, directive_}});
  if (watcher_ == peer && has_reported(options_.self)) {
    out.sends.push_back({peer, {record_, reports_[options_.self].report}});
  }
}

void Sentinel::poll(const AsynchronousNode& node, double now, SentinelEffects& out) {
  if (record_ == 0) return;
  const Replicator& replicator = node.replicator();
  const bool is_due =
      now - surveyed_at_ >= std::min(kSurveySeconds, kMinIntervalShare * options_.limits.within_seconds);
  if (is_due) survey(replicator, now);
  if (!options_.is_enforced) return;
  for (const Rank peer : peers_) {
    if (std::exchange(readers_[peer].is_new, false) || is_due) answer(peer, replicator, now, out);
  }
  renew_permit(replicator, now);
  if (node.phase() == RunPhase::kTraining) ask(now, out);
  obey(node, now, out);
  // Start no new synchronization after training, because the end of a run makes all replicas equal anyway.
  if (watcher_ == options_.self && (is_synchronizing() || node.phase() == RunPhase::kTraining)) watch(now, out);
}

// ---- as an owner ----

void Sentinel::survey(const Replicator& replicator, double now) {
  const double within = options_.limits.within_seconds;
  std::array<double, 2> squares{};
  std::array<std::size_t, 2> copies{};
  DriftAlarm worst;
  late_seconds_ = 0.0;
  for (const BlockId b : own_) {
    const auto table = static_cast<std::size_t>(blocks_[b].table);
    copies[table] += peers_.size();
    if (ledgers_[b].moves() == 0 || !replicator.owns(b)) continue;
    Version oldest = replicator.version(b);
    for (const Rank peer : peers_) {
      const Version held = replicator.acknowledged(peer, b);
      const CopyDrift copy = ledgers_[b].of_copy(held, options_.limits, now);
      oldest = std::min(oldest, held);
      squares[table] += copy.drift * copy.drift;
      late_seconds_ = std::max(late_seconds_, copy.late_seconds);
      measures_.peak = std::max(measures_.peak, copy.drift);
      measures_.lasting = std::max(measures_.lasting, copy.lasting);
      measures_.far_seconds = std::max(measures_.far_seconds, copy.far_seconds);
      if (copy.far_seconds <= within) measures_.lasting_permitted = std::max(measures_.lasting_permitted, copy.lasting);
      if (copy.far_seconds >= kAlarmShare * within && copy.drift > worst.value) {
        worst = {AlarmCause::kDrift, peer, copy.drift};
      }
    }
    ledgers_[b].forget_up_to(oldest);
  }
  const double weight = std::min(1.0, (now - std::exchange(surveyed_at_, now)) / kDriftSmoothingSeconds);
  for (std::size_t t = 0; t < drift_.size(); ++t) {
    const double current = copies[t] == 0 ? 0.0 : std::sqrt(squares[t] / static_cast<double>(copies[t]));
    drift_[t] += weight * (current - drift_[t]);
  }
  if (!planted(SentinelBug::kNoAlarm)) raise(worst);
}

/// Answers the peer's pending question about its drift, but not before the answer would allow the peer to run steps.
void Sentinel::answer(Rank peer, const Replicator& replicator, double now, SentinelEffects& out) {
  Reader& reader = readers_[peer];
  if (!reader.is_waiting || reader.record != record_) return;
  double far_seconds = 0.0;
  for (const BlockId b : own_) {
    if (!replicator.owns(b)) return;
    const CopyDrift copy = ledgers_[b].of_copy(replicator.acknowledged(peer, b), options_.limits, now);
    if (!copy.is_known) return;
    if (!planted(SentinelBug::kIgnoreAge)) far_seconds = std::max(far_seconds, copy.far_seconds);
  }
  if (far_seconds >= kAlarmShare * options_.limits.within_seconds) return;
  reader.is_waiting = false;
  out.sends.push_back({peer, {record_, PermitAnswer{reader.asked_at, now - reader.arrived_at, far_seconds}}});
}

// ---- as a reader ----

void Sentinel::take_answer(Rank peer, const PermitAnswer& answer, double now) {
  Owner& owner = owners_[peer];
  const double earliest = std::min(now, answer.asked_at + kSlowestClockRate * answer.held_seconds);
  const double answered_at = planted(SentinelBug::kPermitFromAnswer) ? now : earliest;
  owner.vouched_at = std::max(owner.vouched_at, answered_at - answer.far_seconds);
  if (answer.asked_at != owner.asked_at || !std::exchange(owner.is_asked, false)) return;
  owner.round_trip = now - earliest;
  ++owner.vain_answers;
}

/// Returns whether the replicator's block owners match those of the current `Membership`. A new owner always fences
/// this worker before it takes a block, so an unexpected owner shows up as a different term.
bool Sentinel::has_owners_of_record(const Replicator& replicator) const noexcept {
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (blocks_[b].is_read_by_all && (replicator.term(b) != terms_[b] || replicator.is_taking_over(b))) return false;
  }
  return true;
}

Rank Sentinel::awaited() const noexcept {
  if (peers_.empty()) return kNoRank;
  const auto vouched_at = [&](Rank peer) { return owners_[peer].vouched_at; };
  if (planted(SentinelBug::kPermitOfAnyOwner)) return std::ranges::max(peers_, {}, vouched_at);
  return std::ranges::min(peers_, {}, vouched_at);
}

void Sentinel::renew_permit(const Replicator& replicator, double now) {
  if (peers_.empty()) {
    vouched_at_ = now;
    return;
  }
  const Owner& oldest = owners_[awaited()];
  if (oldest.vouched_at > vouched_at_ && has_owners_of_record(replicator)) vouched_at_ = oldest.vouched_at;
  if (now - oldest.vouched_at < (kPermitShare - kMinIntervalShare) * options_.limits.within_seconds) {
    for (const Rank peer : peers_) owners_[peer].vain_answers = 0;
  }
  const auto answers_in_vain = [&](Rank peer) { return owners_[peer].vain_answers >= kMaxExpiredAnswers; };
  if (std::ranges::all_of(peers_, answers_in_vain) && !planted(SentinelBug::kNoTurns)) {
    raise({AlarmCause::kRoundTrip, options_.self, oldest.round_trip});
  }
}

void Sentinel::ask(double now, SentinelEffects& out) {
  const double within = options_.limits.within_seconds;
  for (const Rank peer : peers_) {
    Owner& owner = owners_[peer];
    if (owner.is_asked || now - owner.asked_at < kMinIntervalShare * within) continue;
    if (now - std::max(owner.vouched_at, vouched_at_) < kRenewalShare * within) continue;
    owner.is_asked = true;
    owner.asked_at = now;
    out.sends.push_back({peer, {record_, PermitQuestion{now}}});
  }
}

bool Sentinel::allows_steps(double now) const noexcept {
  if (!options_.is_enforced || members_.size() == 1) return true;
  // A directive from a `Membership` that this worker has not seen yet may have told all workers to stop.
  if (directive_record_ > record_) return false;
  if (is_synchronizing()) return has_turn();
  return now - vouched_at_ < kPermitShare * options_.limits.within_seconds;
}

void Sentinel::step_begins(const BlockStep& step, double now) {
  if (!options_.is_enforced || step.is_recovery || members_.size() == 1) return;
  if (is_synchronizing()) {
    turn_blocks_ -= std::min(turn_blocks_, step.blocks.size());
  } else {
    measures_.unvouched_seconds = std::max(measures_.unvouched_seconds, now - vouched_at_);
  }
}

}  // namespace concerto
