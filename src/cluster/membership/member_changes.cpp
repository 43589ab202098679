// The part of `Member` that proposes requested changes of the membership view. These are stage changes, joins,
// departures, rollbacks and orders.
#include <algorithm>
#include <chrono>
#include <utility>

#include <fmt/format.h>

#include "base/codec/record.hpp"
#include "cluster/membership/member.hpp"
#include "comm/run_keys.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// How long a joining worker waits to hear from all members, in units of `dead_after`. A dead member has been evicted
/// by then.
constexpr int kJoinTimeoutFactor = 2;
constexpr Tick kHandshakeAllowance{5'000};

std::size_t count_staying(const Roster& roster) {
  return static_cast<std::size_t>(std::ranges::count(roster.members, false, &RosterMember::is_leaving));
}

}  // namespace

Roster Member::successor(RosterChange change, RankLife subject, std::string evidence) const {
  Roster next = roster();
  ++next.epoch;
  if (change != RosterChange::kAdvanced) next.formed = next.epoch;
  next.change = change;
  next.subject = {subject.rank, subject.incarnation, change == RosterChange::kLeaving};
  next.evidence = std::move(evidence);
  next.took = Tick{0};
  next.order.clear();
  const auto place = std::ranges::lower_bound(next.members, subject.rank, {}, &RosterMember::rank);
  if (change == RosterChange::kJoined) {
    next.members.insert(place, next.subject);
  } else if (change == RosterChange::kLeaving) {
    place->is_leaving = true;
  } else if (change == RosterChange::kLost || change == RosterChange::kLeft) {
    next.members.erase(place);
  }
  if (change == RosterChange::kLost && count_staying(next) < std::max(options_.min_ranks, least_workers()) &&
      !planted(NodeBug::kLeaveAfterLoss)) {
    for (RosterMember& member : next.members) member.is_leaving = false;  // The leaving workers are needed after all.
  }
  return next;
}

StoreCall Member::propose(const Roster& next) {
  return {planted(NodeBug::kPutRoster) ? StoreCall::Kind::kPut : StoreCall::Kind::kCreate, run_keys::roster(next.epoch),
          encode_roster(next)};
}

std::optional<Roster> Member::own_change() const {
  const bool is_due = advance_ && (advance_->from == roster().epoch ||
                                   (planted(NodeBug::kAdvanceAnyRoster) && advance_->stage > roster().stage));
  if (advance_ && is_due) {
    Roster next = successor(RosterChange::kAdvanced);
    next.stage = advance_->stage;
    if (!advance_->note.empty()) next.note = advance_->note;
    return next;
  }
  if (has_handed_over_) return successor(RosterChange::kLeft, options_.self, "left on request");
  return std::nullopt;
}

/// A joining worker adds itself to the view, but only after it has received heartbeats from the members that it
/// monitors. A worker that they cannot reach therefore never disturbs them.
std::optional<StoreCall> Member::try_to_join() {
  const auto [rank, life] = options_.self;
  if (hurried_at_) {
    finish(GroupEnd::Kind::kTooLate, {{FailureKind::kAborted, "stopped before this worker joined"}, kNoRank, true});
  } else if (records_.latest_life(rank) >= life || records_.value(run_keys::death(rank, life)) != nullptr) {
    finish(GroupEnd::Kind::kExpelled,
           {{FailureKind::kConflict,
             fmt::format("incarnation {} of rank {} has already ended and cannot join", life, rank)}});
  }
  if (is_paused_) return std::nullopt;
  const auto unheard = std::ranges::find_if(monitor_.peers(), [&](const Peer& peer) {
    if (!peer.last || peer.sign != Sign::kNone) return true;
    return has_channels_ && (peer.closed || (peer.last->has_channels && !peer.has_channel));
  });
  const bool hears_all = unheard == monitor_.peers().end() || planted(NodeBug::kJoinUnheard);
  if (hears_all && !roster().index_of(rank)) {
    entered_at_ = monitor_.awake();  // Restart the timeout, because the wait for admission has no limit.
    if (std::optional<StoreCall> call = update_suspicions()) return call;
    const bool is_open = roster().stage == RunStage::kTraining ||
                         (options_.replaces_founder && roster().is_first_start()) || planted(NodeBug::kJoinAtAnyStage);
    const bool is_suited = suited_epoch_ >= roster().epoch;
    if (!is_open || !is_suited || is_anybody_missed()) return std::nullopt;
    return propose(successor(RosterChange::kJoined, options_.self));
  }
  const Tick waited = since(entered_at_);
  if (waited < kJoinTimeoutFactor * times().dead_after + kHandshakeAllowance) return std::nullopt;
  const std::string why = hears_all
                              ? "its previous incarnation is still a member"
                              : fmt::format("could not connect to {} within {:.0f} s{}", name(unheard->life.rank),
                                            std::chrono::duration<double>(waited).count(), options_.connect_remedy);
  give_up({{FailureKind::kUnreachable, fmt::format("rank {} cannot join: {}", rank, why)}});
  return std::nullopt;
}

std::optional<OperatorRequest> Member::rollback_to_check() const {
  const std::optional<OperatorRequest>& request = records_.request();
  if (!request || request->snapshot.empty() || request->name == checked_request_) return std::nullopt;
  return is_first() && !is_over() && roster().stage == RunStage::kTraining ? request : std::nullopt;
}

void Member::rollback_checked(std::string name, std::string refusal) {
  checked_request_ = std::move(name);
  rollback_refusal_ = std::move(refusal);
}

std::optional<StoreCall> Member::serve(const OperatorRequest& request) const {
  const auto refuse = [&](std::string why) {
    return StoreCall{StoreCall::Kind::kCreate, run_keys::answer(request.name), std::move(why)};
  };
  if (roster().stage == RunStage::kStarting) return std::nullopt;
  if (roster().stage != RunStage::kTraining) return refuse("training has already ended");
  if (request.leaver) {
    if (std::string why = refuse_leave(*request.leaver); !why.empty()) return refuse(std::move(why));
    return propose(successor(RosterChange::kLeaving, *request.leaver, request.name));
  }
  if (request.snapshot.empty()) return refuse("unrecognized request; use the same version of concerto as the job");
  if (roster().members.size() < least_workers()) {
    return refuse("the remaining workers do not have enough memory for the model; try again when a worker has joined");
  }
  if (request.name != checked_request_) return std::nullopt;
  if (!rollback_refusal_.empty()) return refuse(rollback_refusal_);
  if (count_staying(roster()) < roster().members.size()) return std::nullopt;  // Let the handover finish first.
  Roster next = successor(RosterChange::kRolledBack, {}, request.name);
  next.stage = RunStage::kStarting;
  next.snapshot = request.snapshot;
  return propose(next);
}

void Member::offer(std::uint32_t after, RosterChange change, std::string evidence, std::string order) {
  if (offer_ || after != roster().epoch || roster().stage != RunStage::kTraining) return;
  offer_ = successor(change, {}, std::move(evidence));
  offer_->order = std::move(order);
}

std::optional<OperatorRequest> Member::level_to_set() const {
  const std::optional<OperatorRequest>& request = records_.level_request();
  if (!request || request->name == answered_request_ || !options_.level_refusal.empty()) return std::nullopt;
  return roster().stage == RunStage::kTraining ? request : std::nullopt;
}

void Member::answer(std::string name, std::string words) {
  answered_request_ = std::move(name);
  answer_ = std::move(words);
}

std::optional<StoreCall> Member::answer_level_request() const {
  const std::optional<OperatorRequest>& request = records_.level_request();
  if (!request) return std::nullopt;
  std::string words;
  if (request->name == answered_request_) {
    words = answer_;
  } else if (is_first()) {
    words = roster().stage > RunStage::kTraining ? "training has already ended" : options_.level_refusal;
  }
  if (words.empty()) return std::nullopt;
  return StoreCall{StoreCall::Kind::kCreate, run_keys::answer(request->name), std::move(words)};
}

std::string Member::refuse_leave(RankLife leaver) const {
  const std::optional<Rank> index = roster().index_of(leaver.rank);
  if (!index || !roster().has(leaver.rank, leaver.incarnation)) {
    return fmt::format("rank {} is not a member of the run", leaver.rank);
  }
  if (roster().members[*index].is_leaving) return fmt::format("rank {} is already leaving", leaver.rank);
  const std::size_t left = (planted(NodeBug::kCountLeavers) ? roster().members.size() : count_staying(roster())) - 1;
  if (left == 0)
    return fmt::format("rank {} is the last worker of the run; send SIGTERM to stop the job and save its model",
                       leaver.rank);
  const std::string* asked = records_.value(run_keys::kMinRanks);
  const Rank least = std::max(options_.min_ranks, asked != nullptr ? DecimalDecoder(*asked).next<Rank>() : 0);
  if (left < least) {
    return fmt::format("without rank {}, the run would have only {} of the {} workers that --min-ranks requires",
                       leaver.rank, left, least);
  }
  if (left >= least_workers()) return {};
  return fmt::format(
      "without rank {}, the remaining workers would not have enough memory for the model, which needs {} workers; add "
      "a worker first with concerto-launch --join",
      leaver.rank, least_workers());
}

Rank Member::least_workers() const {
  return options_.least_workers && roster().stage == RunStage::kTraining ? options_.least_workers(roster().note) : 1;
}

}  // namespace concerto
