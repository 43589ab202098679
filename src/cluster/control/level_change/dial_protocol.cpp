// Implements the protocol by which workers agree on a level change (see dial_protocol.hpp).
#include "cluster/control/level_change/dial_protocol.hpp"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <utility>

#include "base/codec/record.hpp"
#include "cluster/planted/level_change_bugs.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

constexpr auto kDialMessageCodec = make_codec<DialMessage>([](auto& fields, auto& message) {
  fields(message.kind, message.roster, message.attempt, message.sweep);
  fields.require(message.kind <= DialMessage::Kind::kHeld);
});

}  // namespace

std::vector<std::byte> encode_dial_message(const DialMessage& message) {
  return kDialMessageCodec.encode(message);
}

std::optional<DialMessage> parse_dial_message(std::span<const std::byte> bytes) {
  return kDialMessageCodec.decode(bytes);
}

// ---- every member ----

std::optional<DialChange> DialProtocol::follow(const Roster& roster, const DialContext& context) {
  roster_ = roster.epoch;
  members_ = roster.ranks();
  is_training_ = roster.stage <= RunStage::kTraining;
  auto change = roster.change == RosterChange::kDialed ? parse_dial_change(roster.order) : std::nullopt;
  if (change) {
    if (stage_ == Stage::kProposed && roster.order == proposed_) wishes_.pop_front();
    context.node.change_setting(*change, context.of_node);
  } else if (context.node.is_holding() && !planted(LevelChangeBug::kHoldPastRoster)) {
    context.node.release(context.of_node);
  }
  stage_ = Stage::kIdle;
  patience_ = first_patience_;
  answer_.reset();
  obey(context);
  poll(context);
  return change;
}

void DialProtocol::received(Rank peer, const DialMessage& message, const DialContext& context) {
  if (message.kind != DialMessage::Kind::kHeld) {
    const auto age = [](const DialMessage& m) { return std::tuple(m.roster, m.attempt, m.kind); };
    if (age(message) <= age(directive_)) return;
    directive_ = message;
    return obey(context);
  }
  const bool is_current = message.roster == roster_ && message.attempt == directive_.attempt;
  if (!is_current && !planted(LevelChangeBug::kCountOldAnswer)) return;
  if (std::ranges::binary_search(members_, peer)) holds_[peer] = message.sweep;
  poll(context);
}

/// Carries out and answers the coordinator's `kHold` or `kRelease` message. `kRelease` is answered too, because it may
/// be the only message that a previously unresponsive member receives.
void DialProtocol::obey(const DialContext& context) {
  if (directive_.roster != roster_ || members_.empty() || is_coordinator()) return;
  SweepClock sweep = 0;
  if (directive_.kind == DialMessage::Kind::kHold) {
    sweep = context.node.hold_soon(directive_.sweep);
  } else {
    context.node.release(context.of_node);
  }
  answer_ = DialMessage{DialMessage::Kind::kHeld, roster_, directive_.attempt, sweep};
  context.out.sends.push_back({members_.front(), *answer_});
}

void DialProtocol::reachable(Rank peer, DialEffects& out) const {
  if (planted(LevelChangeBug::kForgetLostHold)) return;
  if (is_coordinator() && directive_.roster == roster_) out.sends.push_back({peer, directive_});
  if (answer_ && peer == members_.front()) out.sends.push_back({peer, *answer_});
}

// ---- the coordinator ----

void DialProtocol::wish(DialWish wish, const DialContext& context) {
  wishes_.push_back(std::move(wish));
  poll(context);
}

void DialProtocol::poll(const DialContext& context) {
  // If this worker has heard of a later membership view, it waits for that view.
  if (wishes_.empty() || members_.empty() || stage_ == Stage::kProposed || directive_.roster > roster_) return;
  const bool is_ending = !is_training_ || context.node.phase() != RunPhase::kTraining;
  if (is_ending || !is_coordinator()) {
    while (!wishes_.empty()) refuse(is_ending, context);
    return;
  }
  const std::size_t needed = members_.size() - (planted(LevelChangeBug::kProposeBeforeAll) ? 1 : 0);
  const bool may_ask = stage_ == Stage::kIdle || (stage_ == Stage::kSuspended && holds_.size() >= needed);
  // A joining worker does not know how far the run has progressed until it has its blocks.
  if (may_ask && context.node.is_in_place()) ask(context);
  if (stage_ != Stage::kGathering) return;
  if (holds_.size() >= needed) {
    conclude(context);
  } else if (context.seconds - asked_at_ > patience_) {
    patience_ *= 2;
    release(Stage::kSuspended, context);
  }
}

void DialProtocol::ask(const DialContext& context) {
  directive_ = {DialMessage::Kind::kHold, roster_, directive_.attempt + 1, context.node.hold_soon(0)};
  holds_ = {{self_, directive_.sweep}};
  stage_ = Stage::kGathering;
  asked_at_ = context.seconds;
  tell_all(context.out);
}

void DialProtocol::conclude(const DialContext& context) {
  SweepClock sweep = directive_.sweep;
  for (const auto& [rank, held] : holds_) {
    if (!planted(LevelChangeBug::kProposeOwnHold)) sweep = std::max(sweep, held);
  }
  const auto skipped = context.node.skipped_by_change_at(sweep);
  if (!skipped) return refuse(true, context);
  DialChange change{wishes_.front(), sweep, context.seconds, *skipped};
  const double all_skipped =
      std::ceil(context.node.history().last().skipped + *skipped) + context.node.position().missed_epochs();
  change.offset = static_cast<std::int32_t>(context.epochs_before - all_skipped);
  proposed_ = encode_dial_change(change);
  stage_ = Stage::kProposed;
  context.out.proposal = {roster_, std::move(change)};
}

void DialProtocol::release(Stage next, const DialContext& context) {
  if (std::exchange(stage_, next) != Stage::kGathering) return;
  directive_.kind = DialMessage::Kind::kRelease;
  tell_all(context.out);
  context.node.release(context.of_node);
}

void DialProtocol::refuse(bool is_too_late, const DialContext& context) {
  context.out.refusals.push_back({std::move(wishes_.front()), is_too_late});
  wishes_.pop_front();
  release(Stage::kIdle, context);
}

void DialProtocol::tell_all(DialEffects& out) const {
  for (const Rank member : members_) {
    if (member != self_) out.sends.push_back({member, directive_});
  }
}

}  // namespace concerto
