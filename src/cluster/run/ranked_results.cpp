// Collects the result of a worker's training, and the facts for the report (see ranked_training.hpp).
#include <algorithm>

#include "cluster/control/level_change/dial_history.hpp"
#include "cluster/control/level_change/level_change_service.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/metrics/level_names.hpp"
#include "cluster/run/ranked_training.hpp"
#include "cluster/run/sizing/layout.hpp"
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

/// Returns the records of a worker's own sweeps, with the final metrics from `last` added to the last record.
std::vector<EpochRecord> records_with_final_metrics(EpochHistory sweeps, EpochRecord last) {
  sweeps.extend_to(last.epoch);
  std::vector<EpochRecord> epochs = sweeps.records();
  last.epoch = epochs.back().epoch;
  last.seconds = epochs.back().seconds;
  epochs.back() = std::move(last);
  return epochs;
}

}  // namespace

void RankedTraining::take_result(const TrainObserver& observer) {
  if (!asynchronous_) strong_->fill_facts(facts_);
  const LoadFacts load = trainer().moves().load;
  facts_.largest_load = load.mean > 0.0 ? load.largest / load.mean : 1.0;
  result_ = strong_->finish();
  has_result_ = true;
  if (!asynchronous_) return;
  const std::vector<EpochRecord>& shown = asynchronous_->records();
  if (!are_epochs_measured()) {
    result_.epochs = records_with_final_metrics(EpochHistory(shown), result_.epochs.back());
  } else if (observer.on_epoch && result_.epochs.size() > shown.size()) {
    observer.on_epoch(result_.epochs.back());
  }
}

void RankedTraining::gather_facts(const Roster& roster, Communicator& communicator) {
  facts_.level = level_follows_layout(inputs().config, inputs().options)
                     ? std::string(level_to_string(level_of_reads(origin_.level_control.setting, Side::kItems).level))
                     : inputs().config.replication.level;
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
  const ReplicationConfig& config = inputs().config.replication;
  facts_.level_control = gather_level_change_facts(steps, origin_.level_control, group_->rosters_after(0), dial_meter_);
  if (config.leases_between_epochs || can_change_layout())
    facts_.leases = strong_->lease_facts(group_->rosters_after(0));
  facts_.sentinel.max_drift = config.sentinel.max_drift;
  facts_.sentinel.within_ms = config.sentinel.within_ms;
  if (asynchronous_) without_copy_ = asynchronous_->gather_metrics(steps, roster, facts_);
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
  const bool is_comparable = !asynchronous_ && std::ranges::none_of(group_->rosters_after(1), is_disturbance);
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
  facts.blocks_recomputed += without_copy_.recomputed;
  facts.blocks_restored += without_copy_.restored;
  if (asynchronous_ || facts.changes.empty()) return facts;
  // After several simultaneous changes, synchronous workers resume only once. The number of blocks that each change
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
