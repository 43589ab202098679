// Records membership changes for the log and the report (see membership_log.hpp). For each change, the report uses the
// measurements of the worker that resumed first.
#include "cluster/membership/membership_log.hpp"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "base/codec/record.hpp"
#include "cluster/rendezvous/retrying_put.hpp"

namespace concerto {
namespace {

// In details/, a worker may write only under its own rank number, so the keys are details/RANK/resumptions/EPOCH.
constexpr std::string_view kDetailsOfRanks = "details/";
constexpr std::string_view kResumptions = "/resumptions/";

void resumption_fields(auto& fields, auto& epoch, auto& one) {
  fields(epoch, one.seconds, one.blocks, one.moved, one.recomputed, one.restored);
}

MembershipChange make_membership_change(const Roster& roster) {
  MembershipChange change;
  change.epoch = roster.epoch;
  change.change = to_string(roster.change);
  change.rank = roster.subject.rank;
  change.incarnation = roster.subject.incarnation;
  change.ranks = static_cast<Rank>(roster.members.size());
  change.evidence = roster.evidence;
  if (roster.change == RosterChange::kRolledBack) change.snapshot = roster.snapshot;
  if (roster.change == RosterChange::kLost)
    change.detected_seconds = std::chrono::duration<double>(roster.took).count();
  return change;
}

}  // namespace

MembershipLog::MembershipLog(Group& group)
    : group_(group), subscription_(group.on_change([this] { record_view_time(); })) {
  record_view_time();
}

void MembershipLog::record_view_time() {
  const std::uint32_t epoch = group_.roster().epoch;
  const std::scoped_lock lock(mutex_);
  view_times_.try_emplace(epoch, Clock::now());
}

void MembershipLog::record_resumption(const Roster& roster, Resumption resumption) {
  record_view_time();
  const GroupSetup& setup = group_.setup();
  const std::vector<Roster> history = group_.rosters_after(1);
  const std::scoped_lock lock(mutex_);
  if (roster.formed <= last_recorded_formation_) return;
  const std::uint32_t before = std::exchange(last_recorded_formation_, roster.formed);
  for (const Roster& one : history) {
    const bool is_news = before < one.epoch && one.epoch <= last_recorded_formation_ && one.epoch == one.formed;
    if (!is_news || !one.has(setup.job.rank, setup.job.incarnation)) continue;
    // If several changes happened before training resumed, the moved and lost blocks are counted with the last one.
    Resumption& own = own_[one.epoch] =
        one.epoch == last_recorded_formation_ ? resumption : Resumption{.blocks = resumption.blocks};
    own.seconds = std::chrono::duration<double>(Clock::now() - view_times_.lower_bound(one.epoch)->second).count();
    resumption.seconds = own.seconds;
    RecordEncoder record;
    resumption_fields(record, one.epoch, own);
    std::string key = fmt::format("{}{}{}{}", kDetailsOfRanks, setup.job.rank, kResumptions, one.epoch);
    writing_.push([&store = setup.meeting_place.store(), key = std::move(key), record, stop = ending_.get_token()] {
      (void)put_until_stopped(store, key, record.text(), stop);
    });
  }
  const std::size_t ranks = roster.members.size();
  setup.log.info(fmt::format("training continues with {} worker{} after {:.2f} s; {} of {} blocks were moved", ranks,
                             ranks == 1 ? "" : "s", resumption.seconds, resumption.moved, resumption.blocks));
  if (roster.index_of(setup.job.rank) == 0 && resumption.recomputed + resumption.restored > 0) {
    // Suggest more replicas only for SGD, because synchronous training keeps no replicas of user factors with other
    // solvers.
    const std::string remedy = setup.config.solver.kind == "sgd"
                                   ? fmt::format(
                                         "; to prevent this, set replication.replicas (currently {}) higher than the "
                                         "number of workers lost at once",
                                         setup.config.replication.replicas)
                                   : "";
    setup.log.warn(fmt::format(
        "no worker had the latest state of some blocks: {} recomputed, {} restored from the last checkpoint{}",
        resumption.recomputed, resumption.restored, remedy));
  }
}

std::map<std::uint32_t, Resumption> MembershipLog::resumptions() const {
  std::map<std::uint32_t, Resumption> all;
  if (group_.roster().formed == 1) return all;
  if (auto listing = group_.setup().meeting_place.store().list(kDetailsOfRanks)) {
    std::ranges::sort(listing.value().entries, {}, &StoreEntry::created);
    for (const StoreEntry& entry : listing.value().entries) {
      if (!entry.key.contains(kResumptions)) continue;
      RecordDecoder record(entry.value);
      std::uint32_t epoch = 0;
      Resumption one;
      resumption_fields(record, epoch, one);
      if (record.is_whole()) all.try_emplace(epoch, one);
    }
  }
  const std::scoped_lock lock(mutex_);
  all.insert(own_.begin(), own_.end());
  return all;
}

MembershipFacts MembershipLog::facts() const {
  const std::map<std::uint32_t, Resumption> known = resumptions();
  MembershipFacts facts;
  for (const Roster& roster : group_.rosters_after(0)) {
    facts.members = roster.ranks();
    if (roster.change == RosterChange::kFounded || roster.change == RosterChange::kAdvanced || is_order(roster.change))
      continue;
    if (roster.change == RosterChange::kLost) ++facts.ranks_lost;
    if (roster.change == RosterChange::kJoined) ++facts.ranks_joined;
    if (roster.change == RosterChange::kLeft) ++facts.ranks_left;
    if (roster.change == RosterChange::kRolledBack) ++facts.rollbacks;
    MembershipChange& change = facts.changes.emplace_back(make_membership_change(roster));
    const auto found = known.find(roster.epoch);
    if (found == known.end()) continue;
    change.resumption = found->second;
    facts.blocks_recomputed += found->second.recomputed;
    facts.blocks_restored += found->second.restored;
  }
  return facts;
}

}  // namespace concerto
