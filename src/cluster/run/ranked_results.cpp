// Collects the result of a worker's training, and the facts for the report (see ranked_training.hpp).
#include <algorithm>

#include "cluster/exchange/gathered_values.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/metrics/level_names.hpp"
#include "cluster/run/ranked_training.hpp"
#include "cluster/run/sizing/rank_memory.hpp"
#include "comm/nccl/device_collectives.hpp"

namespace concerto {
namespace {

PacingFacts gather_pacing_facts(RankSteps& steps, const Pace& pace) {
  return {all_gather_values(steps, pace.error()), all_gather_values(steps, pace.held_seconds())};
}

void copy_costs_from_worker(Rank place, RankSteps& steps, ReplicationFacts& facts) {
  facts.seconds = all_gather_values(steps, facts.seconds)[place];
  facts.compute_seconds = all_gather_values(steps, facts.compute_seconds)[place];
  facts.bytes_sent_at_end = all_gather_values(steps, facts.bytes_sent_at_end)[place];
  // Use a copy, because a failed exchange leaves the list incomplete.
  std::vector<std::uint64_t> sent = facts.bytes_sent;
  broadcast_list(steps, place, sent);
  facts.bytes_sent = std::move(sent);
}

}  // namespace

void RankedTraining::take_result() {
  strong_->fill_facts(facts_);
  const LoadFacts load = trainer().moves().load;
  facts_.largest_load = load.mean > 0.0 ? load.largest / load.mean : 1.0;
  result_ = strong_->finish();
  has_result_ = true;
}

void RankedTraining::gather_facts(const Roster& roster, Communicator& communicator) {
  const ReplicationConfig& config = inputs().config.replication;
  const LevelControlOrigin& control = origin_.level_control;
  facts_.level = control.setting.is_relaxed() || founders_ == 1 ? config.level : "strong";
  facts_.ranks = communicator.size();
  facts_.collectives = transport_name(communicator);
  facts_.is_partitioned = layout_.is_partitioned;
  facts_.partitioned_side = layout_.home;
  Rank fewest = founders_;
  for (const Roster& one : group_->rosters_after(0)) fewest = std::min(fewest, static_cast<Rank>(one.members.size()));
  const MemoryCheckResult& memory = inputs().memory;
  facts_.predicted_peak_bytes =
      memory.held_bytes + memory.predictor.value().bytes(layout_, std::max(fewest, origin_.least_workers));
  facts_.links_in_the_clear = group_->links(roster).in_the_clear;
  RankSteps steps(communicator, roster.formed, Purpose::kConsistencyMetrics);
  steps.work_together([&] {
    strong_->update_plan(*group_, roster);
    if (const std::unique_ptr<VersionLog> versions = std::move(versions_)) versions->finish();
  });
  const std::vector<Roster> history = group_->rosters_after(0);
  facts_.level_control = {control.control, control.placement, strong_->level_changes(history)};
  if (layout_.is_leased) facts_.leases = strong_->lease_facts(history);
  facts_.sentinel = {config.control == "sentinel", config.sentinel.max_drift, config.sentinel.within_ms};
  if (control.setting.is_relaxed() || !facts_.level_control.changes.empty())
    steps.work_as_team([&](const data::Team& team) { relaxed_meter_.gather(team, facts_); });
  if (const Rank place = eldest(roster); place != 0) copy_costs_from_worker(place, steps, facts_);
  RankSteps pacing(communicator, roster.formed, Purpose::kPacing);
  if (pace_) facts_.pacing = gather_pacing_facts(pacing, *pace_);
}

/// Returns the name of the transport in use. If a worker has fallen back to the CPU, that is the transport to which the
/// GPU communicator delegates host memory.
std::string RankedTraining::transport_name(Communicator& communicator) const {
  const DeviceCollectives* devices = origin_.has_left_gpu ? device_collectives(communicator) : nullptr;
  return std::string(devices != nullptr ? devices->host_transport() : communicator.name());
}

void RankedTraining::measure_critical_path(RankSteps& steps) {
  const std::vector<PathInterval> own = own_intervals();
  const auto is_disturbance = [](const Roster& one) { return one.formed == one.epoch && !is_order(one.change); };
  const bool is_comparable = !facts_.consistency && std::ranges::none_of(group_->rosters_after(1), is_disturbance);
  const auto [fewest, most] = std::ranges::minmax(all_gather_values(steps, is_comparable ? own.size() : 0));
  if (fewest > 0 && fewest == most)
    facts_.critical_path = compute_critical_path(gather_concatenated(steps, own), steps.ranks());
}

Roster RankedTraining::first_of_publishing() const {
  const std::vector<Roster> history = group_->rosters_after(0);
  return *std::ranges::find(history, RunStage::kPublishing, &Roster::stage);
}

Rank RankedTraining::eldest(const Roster& roster) const {
  for (const Roster& earlier : group_->rosters_after(0)) {
    for (Rank place = 0; place < roster.members.size(); ++place) {
      if (earlier.has(roster.members[place].rank, roster.members[place].incarnation)) return place;
    }
  }
  return 0;
}

MembershipFacts RankedTraining::membership() const {
  MembershipFacts facts = changes_->facts();
  if (facts.changes.empty()) return facts;
  // After several simultaneous changes, the workers resume only once. The number of blocks that each change
  // moved is therefore taken from the plan.
  const std::vector<std::uint32_t> moved = strong_->blocks_moved(group_->rosters_after(0));
  for (MembershipChange& change : facts.changes) {
    if (change.resumption) change.resumption->moved = moved.at(change.epoch - 1);
  }
  return facts;
}

std::uint32_t RankedTraining::kept_epoch() const noexcept {
  return has_result_ ? result_.kept_epoch : strong_->kept_epoch();
}

Salvage RankedTraining::salvage() {
  return has_result_ ? Salvage{std::move(result_)} : strong_->salvage();
}

}  // namespace concerto
