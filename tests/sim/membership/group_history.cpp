// The invariants of membership.
#include "sim/membership/group_history.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "comm/run_keys.hpp"

namespace concerto::sim {

GroupHistory::GroupHistory(const GroupPlot& plot) : plot_(plot) {
  Roster first;
  for (Rank rank = 0; rank < plot.ranks; ++rank) first.members.push_back({rank, 1});
  write({StoreCall::Kind::kCreate, run_keys::roster(1), encode_roster(first)}, {}, {});
}

void GroupHistory::require(bool is_kept, const char* breach) {
  if (!is_kept && !violation_) violation_ = fmt::format("members, {}: {}", plot_.name, breach);
}

void GroupHistory::write(const StoreCall& call, RankLife author, Tick now) {
  const bool erases = call.kind == StoreCall::Kind::kErase;
  if (entries_.contains(call.key) ? call.kind == StoreCall::Kind::kCreate : erases) return;
  const Revision revision = events_.size() + 1;
  events_.push_back({erases, {call.key, call.value, revision, revision}});
  entries_[call.key] = events_.back().entry;
  if (erases) entries_.erase(call.key);
  if (call.key.starts_with(run_keys::kRosters)) {
    const std::optional<Roster> next = parse_roster(call.value);
    require(next && next->epoch == rosters_.size() + 1, "a roster is overwritten, or is none: history forks");
    if (next && !rosters_.empty()) take_roster(*next, author, now);
    if (next) rosters_.push_back(*next);
  } else if (call.key.ends_with("/failure") && !failed_in_ && roster().stage != RunStage::kDone &&
             roster().has(author.rank, author.incarnation)) {
    failed_in_ = roster().epoch;
    first_verdict_ = first_verdict_.value_or(now);
  }
}

Store::Listing GroupHistory::list() const {
  Store::Listing listing{events_.size(), {}};
  listing.entries.reserve(entries_.size());
  for (const auto& [key, entry] : entries_) listing.entries.push_back(entry);
  return listing;
}

bool GroupHistory::was_written(const std::string& key) const {
  return std::ranges::any_of(events_, [&](const StoreEvent& event) { return event.entry.key == key; });
}

std::optional<Tick> GroupHistory::removed_at(RankLife life) const {
  const auto found = std::ranges::find(removed_, life, &std::pair<RankLife, Tick>::first);
  return found == removed_.end() ? std::nullopt : std::optional(found->second);
}

void GroupHistory::take_roster(const Roster& next, RankLife author, Tick now) {
  const Roster& last = roster();
  const RankLife subject{next.subject.rank, next.subject.incarnation};
  require(!removed_at(author), "a life that was removed changes the roster");
  require(std::ranges::count(next.members, false, &RosterMember::is_leaving) >= std::max<Rank>(plot_.min_ranks, 1),
          "too few members stay");
  switch (next.change) {
    case RosterChange::kAdvanced:
      require(is_complete(last.epoch) && next.members == last.members, "a stage ends that its members have not done");
      break;
    case RosterChange::kLost:
      check_loss(next, author);
      first_verdict_ = first_verdict_.value_or(now);
      removed_.emplace_back(subject, now);
      break;
    case RosterChange::kLeft:
      require(author == subject && last.members[last.index_of(subject.rank).value_or(0)].is_leaving,
              "a rank leaves unasked");
      removed_.emplace_back(subject, now);
      break;
    case RosterChange::kLeaving:
    case RosterChange::kRolledBack:
      require(granted_.insert(next.evidence).second, "a request is granted twice");
      [[fallthrough]];
    case RosterChange::kJoined:
      require(last.stage == RunStage::kTraining ||
                  (next.change == RosterChange::kJoined && last.is_first_start() && subject.rank < plot_.ranks),
              "a join, leave or rollback outside training");
      break;
    case RosterChange::kLeased:
      require(last.stage == RunStage::kTraining && next.members == last.members && next.formed == next.epoch,
              "blocks move without a reconnection of the same members");
      break;
    default:
      break;
  }
}

void GroupHistory::check_loss(const Roster& next, RankLife author) {
  const Rank rank = next.subject.rank;
  const Incarnation life = next.subject.incarnation;
  require(plot_.min_ranks > 0, "a loss is survived that must end the run");
  require(plot_.may_be_lost == kEveryRank || ((plot_.may_be_lost & mask_of(rank)) != 0 && life == 1),
          "a sound rank is expelled");
  const bool has_second = std::ranges::any_of(roster().members, [&](const RosterMember& other) {
    return other.rank != author.rank && was_written(run_keys::suspicion(other.rank, rank, life));
  });
  const bool is_cut_link =
      rank != author.rank && was_written(run_keys::suspicion(rank, author.rank, author.incarnation));
  const auto before = std::find_if(rosters_.rbegin(), rosters_.rend(),
                                   [](const Roster& each) { return each.change != RosterChange::kReconnected; });
  const bool is_newcomer = before->change == RosterChange::kJoined && before->subject == next.subject &&
                           next.evidence.starts_with("communication has been failing");
  require(has_second || is_cut_link || is_newcomer || was_written(run_keys::death(rank, life)) ||
              was_written(run_keys::witness(rank, life)),
          "a rank is expelled without a second observer");
}

void GroupHistory::check_member(const Member& member, RankLife life, Tick now) {
  if (member.is_over()) {
    check_end(member, life);
  } else if (member.has_joined() && !member.is_paused()) {
    require(now - removed_at(life).value_or(now) <= member.times().pause_after,
            "an expelled rank works beyond its lease");
  }
}

void GroupHistory::check_end(const Member& member, RankLife life) {
  const std::vector<Roster>& known = member.records().rosters();
  require(std::ranges::mismatch(known, rosters_).in1 == known.end(), "a rank has another history");
  require(known.size() <= failed_in_.value_or(roster().epoch), "a rank goes on after the run has failed");
  require(!member.records().failure() || failed_in_, "a rank believes in a failure that is void");
  const std::optional<GroupEnd>& end = member.end();
  if (!end) {
    require(is_complete(member.roster().epoch - 1), "a rank is done before the run is");
    ++finished_;
    return;
  }
  require(!end->why.failure.message.empty(), "an end without a reason");
  if (member.has_joined() && (end->kind == GroupEnd::Kind::kExpelled || end->kind == GroupEnd::Kind::kLeft)) {
    require(removed_at(life).has_value(), "a member believes that it is none");
  }
  if (end->kind == GroupEnd::Kind::kFailed && plot_.min_ranks > 0) {
    require(failed_in_.has_value(), "a rank keeps a model of its own while the run goes on");
  }
}

void GroupHistory::check_outcome() {
  const std::size_t members = roster().members.size();
  if (plot_.verdict_by) require(first_verdict_ && first_verdict_ <= plot_.verdict_by, "the verdict is late");
  if (plot_.finishes == true) require(finished_ == members, "a run fails that could finish");
  if (plot_.finishes == false) require(finished_ == 0, "a run finishes that cannot");
  if (plot_.ends_with) require(members == plot_.ends_with, "the run ends with other members than it should");
}

}  // namespace concerto::sim
