// Implements forced synchronizations (see sentinel.hpp). The member with the lowest rank number, called the watcher,
// issues directives, and every worker follows them.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "cluster/control/sentinel/sentinel.hpp"
#include "cluster/control/sentinel/sentinel_bugs.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// When workers take turns, one that begins no step for this long has nothing to do, and gives up its turn.
constexpr double kIdleTurnSeconds = 0.05;

}  // namespace

void Sentinel::raise(const DriftAlarm& alarm) {
  if (!is_synchronizing() && alarm_.cause == AlarmCause::kNone) alarm_ = alarm;
}

bool Sentinel::has_reported(Rank rank) const noexcept {
  return reports_[rank].record == record_ && reports_[rank].report.serial == serial();
}

bool Sentinel::has_turn() const noexcept {
  const bool is_mine = directive_.turn == options_.self || planted(SentinelBug::kTurnForAll);
  return stage() == SyncStage::kTurn && is_mine && turn_blocks_ > 0;
}

void Sentinel::take_directive(std::uint64_t record, const SyncDirective& directive, double now) {
  if (std::pair(record, directive.serial) <= std::pair(directive_record_, directive_.serial)) return;
  directive_record_ = record;
  directive_ = directive;
  alarm_ = {};
  worked_at_ = now;
  // When workers take turns, each turn lasts half a sweep. An SGD worker then does not revisit blocks whose owners have
  // already merged its deltas.
  const auto added_to = static_cast<std::size_t>(std::ranges::count(blocks_, true, &ReplicatedBlock::has_many_writers));
  turn_blocks_ = std::max<std::size_t>(1, (added_to > 0 ? added_to : own_.size()) / 2);

  const Synchronization& forced = directive.synchronization;
  count_ = std::max(count_, forced.number);
  if (!history_.empty() && history_.back().number == forced.number && history_.back().seconds == forced.seconds) {
    history_.back() = forced;
  } else if (history_.size() < kMostKept) {
    history_.push_back(forced);
  }
}

/// Follows the current synchronization directive, and reports once to the worker that issued it.
void Sentinel::obey(const AsynchronousNode& node, double now, SentinelEffects& out) {
  if (directive_record_ > record_ || has_reported(options_.self)) return;
  if (node.is_working()) worked_at_ = now;
  if (now - worked_at_ >= kIdleTurnSeconds) turn_blocks_ = 0;
  const Replicator& replicator = node.replicator();
  bool is_due = false;
  switch (stage()) {
    case SyncStage::kGo:
      is_due = alarm_.cause != AlarmCause::kNone;
      break;
    case SyncStage::kDrain:
    case SyncStage::kTurn:
      is_due = !has_turn() && (planted(SentinelBug::kSkipDraining) ||
                               (!node.is_working() && node.is_in_place() && replicator.is_drained()));
      break;
    case SyncStage::kSettle:
      is_due = replicator.is_settled() || planted(SentinelBug::kSkipSettling);
      break;
  }
  if (!is_due) return;
  const SyncReport report{serial(), alarm_};
  reports_[options_.self] = {record_, report};
  if (watcher_ != options_.self) out.sends.push_back({watcher_, {record_, report}});
}

void Sentinel::watch(double now, SentinelEffects& out) {
  if (directive_record_ > record_) return;
  auto next = next_directive(now, out);
  if (!next) return;
  next->serial = serial() + 1;
  take_directive(record_, *next, now);
  for (const Rank peer : peers_) out.sends.push_back({peer, {record_, directive_}});
}

std::optional<SyncDirective> Sentinel::next_directive(double now, SentinelEffects& out) const {
  const auto has_spoken = [this](Rank rank) { return has_reported(rank); };
  if (!is_synchronizing()) {
    const auto alarmed = std::ranges::find_if(members_, has_spoken);
    if (alarmed == members_.end()) return std::nullopt;
    out.news.push_back({.alarm = reports_[*alarmed].report.alarm, .seconds = now, .number = count_ + 1});
    return SyncDirective{.stage = SyncStage::kDrain, .synchronization = out.news.back()};
  }
  if (!std::ranges::all_of(members_, has_spoken)) return std::nullopt;
  SyncDirective next = directive_;
  next.stage = SyncStage::kSettle;
  if (stage() != SyncStage::kSettle) return next;

  Synchronization& forced = next.synchronization;
  if (forced.mended_seconds < 0.0) {
    forced.mended_seconds = now - forced.seconds;
    out.news.push_back(forced);
  }
  const auto turn = next.turn == kNoRank ? members_.begin() : std::ranges::upper_bound(members_, next.turn);
  const bool gives_turn = forced.alarm.cause == AlarmCause::kRoundTrip && turn != members_.end();
  next.stage = gives_turn ? SyncStage::kTurn : SyncStage::kGo;
  next.turn = gives_turn ? *turn : kNoRank;
  return next;
}

}  // namespace concerto
