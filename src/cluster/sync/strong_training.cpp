// Runs training across membership changes (see strong_training.hpp).
#include "cluster/sync/strong_training.hpp"

#include <algorithm>
#include <atomic>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"
#include "base/progress/activity.hpp"
#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/membership/assembly.hpp"
#include "cluster/membership/group.hpp"
#include "cluster/placement/range_balancer.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/training.hpp"

namespace concerto {
namespace {

std::vector<Roster> history_up_to(const Group& group, const Roster& roster) {
  std::vector<Roster> history = group.rosters_after(0);
  std::erase_if(history, [&](const Roster& other) { return other.epoch > roster.epoch; });
  return history;
}

/// Returns the members that own blocks under `roster`. Leaving workers are left out only during training, and only if
/// some worker stays.
Lineup block_owning_ranks(const Roster& roster) {
  Lineup lineup;
  for (const RosterMember& member : roster.members) {
    if (!member.is_leaving) lineup.push_back(member.rank);
  }
  return roster.stage == RunStage::kTraining && !lineup.empty() ? lineup : roster.ranks();
}

bool has_leaving_member(const Roster& roster) {
  return block_owning_ranks(roster).size() < roster.members.size();
}

/// Returns whether every member is known to hold the blocks of its position already, so that no recovery is needed.
bool has_starting_placement(std::span<const Roster> history) {
  const Roster& roster = history.back();
  return !has_leaving_member(roster) && std::ranges::any_of(history, [&](const Roster& earlier) {
    return earlier.stage == RunStage::kStarting && earlier.formed == roster.formed;
  });
}

/// Tracks whether later membership views have superseded or aborted a given view. It is cheap to query from any thread.
class RosterWatcher {
 public:
  RosterWatcher(Group& group, const Roster& roster)
      : group_(&group), roster_(&roster), subscription_(group.on_change([this] { refresh(); })) {
    refresh();
  }
  [[nodiscard]] bool is_superseded() const { return is_superseded_; }
  [[nodiscard]] bool is_aborted() const { return is_aborted_; }

 private:
  void refresh() {
    if (group_->end()) is_aborted_ = true;
    for (const Roster& later : group_->rosters_after(roster_->epoch)) {
      if (later.formed != roster_->formed) is_superseded_ = true;
      // A worker that trains alone has no exchanges that a loss could break, and saves no epoch to go back to.
      const bool breaks = later.change == RosterChange::kLost || later.change == RosterChange::kReconnected;
      if (later.change == RosterChange::kRolledBack || (breaks && roster_->members.size() > 1)) is_aborted_ = true;
    }
  }

  Group* group_;
  const Roster* roster_;
  std::atomic<bool> is_superseded_{false};
  std::atomic<bool> is_aborted_{false};
  std::shared_ptr<void> subscription_;
};

}  // namespace

StrongTraining::StrongTraining(StrongSetup setup) : setup_(std::move(setup)) {
  setup_.sharding.is_elastic = setup_.replicas > 0;
}

ShardedOptions StrongTraining::sharding_of(std::span<const Roster> history) const {
  ShardedOptions sharding = setup_.sharding;
  for (const Roster& roster : history) {
    Lineup next = block_owning_ranks(roster);
    const bool has_waited = roster.stage == RunStage::kTraining && next.size() < least_workers_ &&
                            &roster != &history.back() && !sharding.lineups.empty();
    if (has_waited) next = sharding.lineups.back();
    sharding.lineups.push_back(std::move(next));
    // No worker holds any state yet, so the workers that begin training divide the blocks as if they had been the only
    // members from the start.
    if (roster.is_first_start()) std::ranges::fill(sharding.lineups, block_owning_ranks(roster));
    const bool has_order = roster.change == RosterChange::kLeased;
    sharding.leases.push_back(has_order ? parse_range_order(roster.order).blocks : RangeLeases());
  }
  const Lineup& lineup = sharding.lineups.back();
  const auto own = std::ranges::find(lineup, setup_.sharding.rank);
  sharding.ranks = static_cast<Rank>(lineup.size());
  sharding.is_relaxed = sharding.ranks > 1 && level_after(setup_.levels, history).setting.is_relaxed();
  // A leaving worker runs no step, so any position will do.
  sharding.rank = own != lineup.end() ? static_cast<Rank>(own - lineup.begin()) : 0;
  return sharding;
}

std::vector<Rank> StrongTraining::replica_distances(const ConnectedRoster& formation) const {
  if (setup_.options.traits().solves_rows) return {};
  std::vector<std::string> hosts;
  for (const Rank rank : block_owning_ranks(formation.history.back())) {
    hosts.push_back(rank < formation.hosts.size() ? formation.hosts[rank] : "");
  }
  return successor_distances(hosts, setup_.replicas);
}

void StrongTraining::load(const ShardedOptions& sharding) {
  has_state_ = false;
  trainer_.reset();  // Free the old trainer first, because a GPU may lack room for both.
  trainer_ = std::make_unique<ShardedTrainer>(setup_.backend, setup_.data, setup_.test, setup_.validation,
                                              setup_.options, setup_.warm_start, sharding);
}

void StrongTraining::load_as_founder() {
  load(setup_.sharding);
}

void StrongTraining::start(const Group& group, const Roster& roster, Communicator& communicator) {
  start(history_up_to(group, roster), communicator);
}

void StrongTraining::start(std::span<const Roster> history, Communicator& communicator) {
  RankSteps steps(communicator, history.back().formed, Purpose::kRecovery);
  if (history.size() > 1) steps.work_together([&] { load(sharding_of(history)); });
  total_.bytes_sent.clear();
  const Exchange facts = trainer().facts();
  steps.all_gather(facts.buffer, facts.blocks);
  trainer_->take_facts();
}

void StrongTraining::set_initial_state(std::optional<TrainingState> from) {
  reported_epoch_ = from ? from->course.epoch : 0;
  trainer().tie({std::move(from), nullptr});
  has_state_ = true;
}

void StrongTraining::train(Group& group, GroupConnector& assembly, const Roster& roster, const StrongHooks& hooks) {
  const Rank rank = setup_.sharding.rank;
  const std::vector<Roster> history = history_up_to(group, roster);
  if (trainer_ == nullptr) {  // A joining worker loads its data while the others finish their epoch.
    const AwaitedWork owed;
    load(sharding_of(history));
  }
  const RosterWatcher news(group, roster);
  GroupLink link;
  link.incarnation = group.setup().job.incarnation;
  link.is_paused = [&] { return group.is_paused(); };
  link.is_superseded = [&] { return news.is_superseded() || (hooks.should_pause && hooks.should_pause()); };
  link.is_void = [&] { return news.is_aborted(); };
  link.report = [&](const Heartbeat& heartbeat, std::string place) { group.report(heartbeat, std::move(place)); };
  link.give_up = [&](const Failure& failure, ErrorReason reason) { group.give_up({failure, rank, false, reason}); };
  Communicator& communicator = assembly.communicator_for(roster);
  const RankLinks links = group.links(roster);
  const Ending ending = train({history, communicator, links.hosts, link}, hooks);
  if (ending == Ending::kFinished) {
    if (hooks.on_finished) return hooks.on_finished();
    group.advance(roster, RunStage::kPublishing);
    return;
  }
  if (const auto end = group.end()) throw make_run_error(end->why, rank);
  if (ending == Ending::kHandedOver && !std::ranges::binary_search(block_owning_ranks(roster), rank)) group.depart();
  if (ending == Ending::kPaused && hooks.on_paused) hooks.on_paused();
  // Every worker proposes the block moves, so that the proposal survives the loss of any one worker.
  if (const auto order = std::exchange(order_, std::nullopt))
    group.propose_order(roster.epoch, RosterChange::kLeased, order_reason_, *order);
  if (assembly.has_failed()) assembly.await_verdict();
  group.await_next(roster);
}

StrongTraining::Ending StrongTraining::train(const ConnectedRoster& formation, const StrongHooks& hooks) {
  if (!has_starting_placement(formation.history)) {
    const RecoveryFacts facts = recover(formation, hooks);
    if (has_leaving_member(formation.history.back())) return Ending::kHandedOver;
    if (hooks.on_resumed) hooks.on_resumed(formation.communicator, facts);
    unreported_recovery_ = {};
  } else if (saves_epochs(formation)) {
    trainer_->save_start(replica_distances(formation));
  }
  return run_epochs(formation, hooks);
}

bool StrongTraining::saves_epochs(const ConnectedRoster& formation) const {
  const Standing standing = trainer().standing();
  return setup_.replicas > 0 && formation.communicator.size() > 1 && standing.is_home_apart &&
         standing.phase == Standing::Phase::kTraining;
}

RecoveryFacts StrongTraining::recover(const ConnectedRoster& formation, const StrongHooks& hooks) {
  const Roster& roster = formation.history.back();
  const ShardedOptions sharding = sharding_of(formation.history);
  if (trainer_ == nullptr) load(sharding);
  const ShardPlan plan = shard_plan(setup_.data, setup_.options, sharding);
  RecoveryLayout layout;
  using Kind = RecoveryLayout::Kind;
  layout.kind = !setup_.options.traits().solves_rows ? Kind::kRotating
                : sharding.is_partitioned            ? Kind::kMirrored
                                                     : Kind::kReplicated;
  layout.home = sharding.home;
  for (const Rank rank : sharding.lineups.back()) layout.staying.push_back(roster.index_of(rank).value_or(kNoRank));
  layout.owners = {plan.users.owners, plan.items.owners};
  layout.successors = replica_distances(formation);
  layout.keeps_best = !sharding.is_partitioned || (setup_.options.stop_after > 0 && setup_.validation.is_there());
  layout.draws_start = !setup_.options.is_warm;
  reconcile(*trainer_, has_state_, formation.communicator, {roster.formed, layout, sharding, hooks.read_snapshot},
            unreported_recovery_);

  RecoveryFacts facts = unreported_recovery_;
  facts.epoch = trainer_->standing().epoch;
  facts.blocks = static_cast<std::uint32_t>(plan.users.blocks.size() + plan.items.blocks.size());
  for (const std::uint32_t moved : plan.moved) facts.blocks_moved = moved > 0 ? moved : facts.blocks_moved;
  if (roster.change == RosterChange::kDialed) facts.blocks_moved = 0;
  // Other workers may have completed an epoch whose final exchange never reached this worker.
  for (const EpochRecord& record : trainer_->epochs()) {
    if (record.epoch <= reported_epoch_.value_or(facts.epoch)) continue;
    total_.bytes_sent.push_back(std::exchange(total_.bytes_sent_at_end, 0));
    if (hooks.on_epoch) hooks.on_epoch(record);
  }
  if (has_state_) reported_epoch_ = facts.epoch;
  return facts;
}

auto StrongTraining::make_balancer(const Roster& roster, const StrongHooks& hooks) {
  const TableShards& users = trainer_->plan().of(setup_.sharding.home);
  RangeBalancer balancer({users.work, users.owners, 1.0 / least_workers_, roster.change == RosterChange::kLeased});
  bool is_epoch_partial = roster.change == RosterChange::kLost || roster.change == RosterChange::kReconnected;
  return [is_epoch_partial, balancer, owners = users.owners, this, &roster, &hooks](const EpochRecord& record,
                                                                                    const ComputeTimes& times) mutable {
    if (std::exchange(is_epoch_partial, false)) return false;
    const std::uint32_t last = record.last_epoch > 0 ? record.last_epoch : setup_.options.epochs;
    const auto blocks = balancer.plan_rebalance(times, last - record.epoch);
    if (!blocks) return false;
    const std::vector<double>& seconds = times.seconds;
    const auto slowest = static_cast<std::size_t>(std::ranges::max_element(seconds) - seconds.begin());
    order_ = encode_range_order({*blocks, record.epoch, hooks.lease_clock()});
    order_reason_ = fmt::format(
        "rank {} took {:.1f} times as long as the fastest worker in epoch {}, so its share of the {} changes from {} "
        "to {} of {} blocks",
        roster.members[slowest].rank, seconds[slowest] / std::ranges::min(seconds), record.epoch,
        side_name(setup_.sharding.home), std::ranges::count(owners, slowest), (*blocks)[slowest], owners.size());
    return true;
  };
}

StrongTraining::Ending StrongTraining::run_epochs(const ConnectedRoster& formation, const StrongHooks& hooks) {
  const Roster& roster = formation.history.back();
  const Standing standing = trainer().standing();
  RankRun run;
  run.node = node_options(setup_.options, sharding_of(formation.history));
  run.node.first_epoch = trainer_->tie({std::nullopt, hooks.snapshots});
  run.membership = roster.formed;
  run.stop = hooks.stop;
  run.may_exchange_in_place = hooks.may_exchange_in_place;
  run.keeps_late_rows = !setup_.sharding.is_partitioned;
  run.snapshots = hooks.snapshots;
  run.group = formation.group;
  run.progress = total_.progress;
  if (trainer_->is_relaxed()) {
    DeadlineOptions& deadlines =
        run.node.deadlines.emplace(deadline_options(setup_.deadlines, setup_.options, setup_.sharding));
    std::ranges::transform(level_after(setup_.levels, formation.history).setting.levels, deadlines.most_misses.begin(),
                           &TableLevel::most_misses);
    if (hooks.snapshots != nullptr && hooks.snapshots->is_due(1))  // A checkpoint must have no untrained rows.
      deadlines.full_epochs = std::max(deadlines.full_epochs, 1U);
    deadlines.waits_for_all = trainer_->sweeps_together();
    run.relaxed = setup_.relaxed;
    run.relaxed.number = roster.epoch;
  }
  if (saves_epochs(formation)) run.successors = replica_distances(formation);
  run.on_epoch = hooks.on_epoch;
  run.watch = hooks.watch;
  if (hooks.lease_clock && run.node.ranks > 1) run.rebalances = make_balancer(roster, hooks);
  Period& period = periods_[roster.epoch] = {std::chrono::steady_clock::now()};
  const RankOutcome outcome = drive_rank(*trainer_, formation.communicator, run);
  period.seconds = outcome.seconds;
  if (!outcome.epochs.empty()) {
    reported_epoch_ = outcome.epochs.back().epoch;
    period.speed = {outcome.seconds / static_cast<double>(outcome.epochs.size()),
                    std::max(0.0, 1.0 - outcome.compute_seconds / outcome.seconds)};
  }
  total_.bytes_sent.insert(total_.bytes_sent.end(), outcome.bytes_sent.begin(), outcome.bytes_sent.end());
  total_.bytes_sent_at_end = outcome.bytes_sent_at_end;
  total_.seconds += outcome.seconds;
  total_.compute_seconds += outcome.compute_seconds;
  total_.progress = outcome.progress;
  moves_ = trainer_->moves();
  if (run.successors && !run.successors->empty()) {
    moves_.words += fmt::format("; replicas of {} go to {} of the other workers after each epoch",
                                side_name(setup_.sharding.home), run.successors->size());
  }
  if (outcome.failure) return Ending::kInterrupted;
  if (hooks.snapshots != nullptr && standing.phase != Standing::Phase::kOver) {
    // After a stop, finish the checkpoint now. A later membership change would drop it, and no further epoch would
    // write another.
    const Standing last = trainer_->standing();
    if (last.phase == Standing::Phase::kOver && last.epoch < setup_.options.epochs) {
      RankSteps steps(formation.communicator, roster.formed, Purpose::kSnapshots);
      hooks.snapshots->complete_together(steps);
    }
  }
  return outcome.is_adjourned ? Ending::kPaused : Ending::kFinished;
}

TrainResult StrongTraining::finish() {
  has_state_ = false;
  return trainer().finish();
}

void StrongTraining::update_plan(const Group& group, const Roster& roster) {
  const ShardedOptions sharding = sharding_of(history_up_to(group, roster));
  if (trainer_ == nullptr) {
    load(sharding);
  } else if (roster.formed > 1 || !trainer_->has_entries()) {
    trainer_->take_share(sharding);
  }
}

void StrongTraining::fill_facts(ReplicationFacts& facts) const {
  facts.schedule = moves_.schedule;
  facts.collective = moves_.words;
  facts.rounds = moves_.rounds;
  facts.least_bytes_per_epoch = moves_.least_bytes_per_epoch;
  facts.bytes_sent = total_.bytes_sent;
  facts.bytes_sent_at_end = total_.bytes_sent_at_end;
  facts.seconds = total_.seconds;
  facts.compute_seconds = total_.compute_seconds;
}

std::vector<std::uint32_t> StrongTraining::blocks_moved(std::span<const Roster> history) const {
  return shard_plan(setup_.data, setup_.options, sharding_of(history)).moved;
}

std::vector<LevelChangeFacts> StrongTraining::level_changes(std::span<const Roster> history) const {
  std::vector<LevelChangeFacts> changes;
  LevelState state{setup_.levels};
  for (const Roster& roster : history) {
    const DialSetting from = state.setting;
    std::optional<DialChange> change = state.apply_roster(roster);
    if (!change) continue;
    LevelChangeFacts& facts = changes.emplace_back(from, *std::move(change));
    const auto after = periods_.lower_bound(roster.epoch);
    if (after == periods_.begin() || after == periods_.end()) continue;
    const Period& before = std::prev(after)->second;
    facts.cost_seconds = std::chrono::duration<double>(after->second.began - before.began).count() - before.seconds;
    facts.before = before.speed;
    facts.after = after->second.speed;
  }
  return changes;
}

LeaseFacts StrongTraining::lease_facts(std::span<const Roster> history) const {
  const ShardedOptions sharding = sharding_of(history);
  const ShardPlan plan = shard_plan(setup_.data, setup_.options, sharding);
  LeaseFacts facts;
  for (const Roster& roster : history) {
    if (roster.change != RosterChange::kLeased) continue;
    const RangeOrder order = parse_range_order(roster.order);
    facts.moves.push_back({order.seconds, order.epoch, plan.moved.at(roster.epoch - 1), roster.evidence});
  }
  const TableShards& users = plan.of(sharding.home);
  const double total = std::reduce(users.work.begin(), users.work.end());
  facts.shares.resize(sharding.lineups.back().back() + 1);
  for (std::size_t b = 0; b < users.work.size(); ++b)
    facts.shares[sharding.rank_at(users.owners[b])] += users.work[b] / total;
  return facts;
}

std::vector<RowRange> StrongTraining::own_rows(const Group& group, const Roster& roster, Side side) const {
  const ShardedOptions sharding = sharding_of(history_up_to(group, roster));
  return owned_rows(shard_plan(setup_.data, setup_.options, sharding).of(side), sharding.rank);
}

ShardedTrainer& StrongTraining::trainer() const {
  CONCERTO_CHECK(trainer_ != nullptr, "this rank has no share yet");
  return *trainer_;
}

std::uint32_t StrongTraining::kept_epoch() const noexcept {
  return has_state_ ? trainer_->kept_epoch() : 0;
}

}  // namespace concerto
