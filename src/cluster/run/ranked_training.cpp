// A rank's run, put together.
#include "cluster/run/ranked_training.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <span>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/membership/stage_attempt.hpp"
#include "cluster/reads/published_factors.hpp"
#include "cluster/rendezvous/fabric.hpp"
#include "cluster/run/sizing/layout.hpp"
#include "cluster/run/sizing/rank_memory.hpp"
#include "cluster/run/too_few_workers.hpp"
#include "cluster/sync/sharded.hpp"
#include "machine/machine.hpp"
#include "train/training.hpp"

namespace concerto {
namespace {

LevelControlOrigin dial_origin_of(const ReplicationConfig& config, const ShardedOptions& layout) {
  return {config.control, layout.is_leased ? "leased" : config.placement,
          layout.is_relaxed ? initial_level_setting(config) : kStrongSetting};
}

/// Settings that are allowed, but do not do in this run what they seem to.
void warn_of_idle_settings(const Config& config, Rank founders, const Log& log) {
  const ReplicationConfig& run = config.replication;
  if (founders == 1 && (run.control != "fixed" || run.placement != "ring")) {
    log.warn("replication.control and replication.placement have no effect in a run that starts with one worker");
  }
  const auto is_of_sentinel = [](const std::string& key) { return key.starts_with("replication.sentinel."); };
  if (run.control != "sentinel" && std::ranges::any_of(config.named, is_of_sentinel)) {
    log.warn(
        R"(the replication.sentinel limits are monitored, but enforced only with replication.control = "sentinel")");
  }
  std::uint32_t named = config.emulation.slow_ranks;
  for (const auto& phase : config.emulation.phases)
    named = std::max(named, phase.first_slow_rank.value_or(0) + phase.slow_ranks);
  if (named > founders)
    log.warn(fmt::format("emulation is set to slow down workers up to rank {}, but the last worker is rank {}",
                         named - 1, founders - 1));
}

void log_level(const WorkerInputs& inputs, const LevelControlOrigin& dial, const ShardedOptions& layout,
               const Log& log) {
  const bool sends_changes =
      inputs.config.replication.precision == "int8" && layout.fetch_rounds == 0 && inputs.options.traits().solves_rows;
  log.info(fmt::format("the job uses level {}{}{}", describe(dial.setting),
                       dial.placement == "leased" ? " with leases" : "",
                       sends_changes ? " and sends 8-bit changes" : ""));
}

std::uint32_t refit_epochs_of(const Roster& roster) {
  return roster.note.empty() ? 0 : parse_origin(roster.note).refit_epochs;
}

/// Whether a rollback began the stage that `roster` belongs to.
bool is_rolling_back(const Group& group, const Roster& roster) {
  const std::vector<Roster> history = group.rosters_after(0);
  std::size_t first = roster.epoch - 1;
  while (first > 0 && history[first - 1].stage == roster.stage) --first;
  return history[first].change == RosterChange::kRolledBack;
}

double wall_clock_seconds() {
  return std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
}

}  // namespace

// -- becoming a member --

RankedTraining::RankedTraining(std::shared_ptr<Group> group, std::shared_ptr<GroupConnector> assembly,
                               const WorkerInputs& inputs, Backend& backend)
    : job_(group->setup().job),
      first_inputs_(inputs),
      backend_(backend),
      log_(group->setup().log),
      stop_(group->setup().stop),
      founders_(job_.world_size),
      reporter_(group->setup().meeting_place.store(), inputs),
      group_(std::move(group)),
      assembly_(std::move(assembly)) {
  if (has_ended(GroupEnd::Kind::kTooLate)) return;
  changes_ = std::make_unique<MembershipLog>(*group_);
  readers_ = std::make_unique<ReplicaServer>(*group_, inputs);
}

void RankedTraining::found(const Roster& roster) {
  RankSteps steps(assembly_->communicator_for(roster), roster.formed, Purpose::kReadiness);
  steps.work_together([&] {
    load_as_founder();
    watch_steps();
  });
  start(roster);
}

void RankedTraining::join() {
  if (has_ended(GroupEnd::Kind::kTooLate)) return;
  attempt([this] {
    take_origin();
    watch_steps();
  });
}

/// All that shapes the factors follows from the number of founders, whoever trains later.
void RankedTraining::make_strong_training() {
  const ReplicationConfig& config = inputs().config.replication;
  const LoadedData& data = inputs().data;
  layout_ = job_layout(inputs().config, inputs().options, JobShape(data.train), founders_, origin_.thrift,
                       first_inputs_.gpu_link);
  layout_.rank = job_.rank;
  strong_.reset();
  origin_.level_control = dial_origin_of(config, layout_);
  StrongSetup setup{backend_,
                    data.train,
                    data.test,
                    data.validation,
                    inputs().options,
                    inputs().warm_start,
                    layout_,
                    job_.min_ranks > 0 ? std::max(1U, config.replicas) : 0,
                    origin_.level_control.setting};
  setup.deadlines.window_bytes = std::uint64_t{config.window_kib} << 10U;
  // A verdict on a worker must have time to come before one on its links.
  const ClusterConfig& cluster = inputs().config.cluster;
  setup.relaxed = {&relaxed_meter_, 0,
                   std::max(cluster.stalled_after_ms / 1e3, 10.0 + 2.0 * cluster.dead_after_ms / 1e3)};
  setup.relaxed.waits_to_evaluate =
      inputs().options.stop_after > 0 || std::ranges::contains(inputs().config.named, "evaluate.every");
  if (config.control == "sentinel") {
    setup.deadlines.sentinel_seconds = config.sentinel.within_ms / 1e3;
    setup.relaxed.max_drift = config.sentinel.max_drift;
  }
  strong_ = std::make_unique<StrongTraining>(std::move(setup));
  strong_->set_least_workers(origin_.least_workers);
}

void RankedTraining::load_as_founder() {
  origin_.has_left_gpu = inputs().has_left_gpu;
  origin_.thrift = inputs().memory.thrift;
  origin_.least_workers = inputs().memory.least_workers;
  make_strong_training();
  const auto begin = std::chrono::steady_clock::now();
  strong_->load_as_founder();
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - begin;
  origin_.founder = {wall_clock_seconds() - seconds_since_process_start(),
                     inputs().load_seconds + took.count(),
                     model_address(inputs().config.output.model),
                     inputs().warm_start ? inputs().options.rank : 0,
                     inputs().options.objective.biases,
                     inputs().replaced_digest,
                     inputs().gpu_link};
}

void RankedTraining::take_origin() {
  const std::vector<Roster> history = group_->rosters_after(0);
  founders_ = static_cast<Rank>(history.front().members.size());
  const auto is_training = [](const Roster& one) { return one.stage == RunStage::kTraining; };
  const Roster& training = *std::find_if(history.rbegin(), history.rend(), is_training);
  origin_ = parse_origin(training.note);
  if (inputs().snapshots != nullptr) inputs().snapshots->begin_as_joiner(origin_.snapshots);
  if (origin_.refit_epochs > 0) take_refit_inputs();
  make_strong_training();
}

void RankedTraining::watch_steps() {
  const Config& config = inputs().config;
  if (config.emulation.pace > 0.0) pace_ = std::make_unique<Pace>(config.emulation, job_.rank, founders_);
  if (job_.rank == 0 && !job_.joins) warn_of_idle_settings(config, founders_, log_);
  if (pace_ && job_.joins) pace_->set_elapsed(seconds_of_training());
  if (config.output.versions.empty()) return;
  const auto shape = [&](Side side) {
    return TableShape{inputs().data.train.lengths(side).rows, inputs().options.rank, inputs().options.objective.biases};
  };
  versions_ = std::make_unique<VersionLog>(config.output.versions, job_.rank, founders_, shape(Side::kUsers),
                                           shape(Side::kItems), job_.joins ? job_.incarnation : 0);
}

std::string RankedTraining::refuse_rollback(const std::string& snapshot) const {
  if (first_inputs_.snapshots == nullptr)
    return "this run does not write checkpoints because output.checkpoints is not set";

  if (refit_epochs_of(roster()) > 0) return "the run is refitting, and a refit has no checkpoints";
  return first_inputs_.snapshots->prepare_rollback(snapshot);
}

// -- the loop --

TrainResult RankedTraining::train(const TrainObserver& shown) {
  TrainObserver observer = shown;
  observer.on_epoch = [&](const EpochRecord& record) {
    reporter_.meter().record_epoch(make_epoch_point(record), record.last_epoch);
    if (shown.on_epoch) shown.on_epoch(record);
  };
  if (!job_.joins) {
    RankLinks links = group_->links(roster());
    if (links.are_all_on_gpus && backend_.name() != "cuda") {  // The worker left its GPU after it had connected.
      links.are_all_on_gpus = false;
      links.collectives = facts_.collectives;
      links.why_not_nccl = "this worker does not use a GPU";
    }
    log_.info(fmt::format("rank {} of {} completed the rendezvous; communicating over {}", job_.rank, founders_,
                          describe_transport(links, facts_.collectives, layout_.is_relaxed)));
    if (job_.rank == 0 && founders_ > 1 && links.are_all_on_gpus && !links.why_not_nccl.empty() && !layout_.is_relaxed)
      log_.warn("the GPUs exchange their factors through TCP and host memory, which is much slower than NCCL: " +
                links.why_not_nccl);
  }
  has_nccl_ = facts_.collectives == "nccl";
  while (!has_result_) {
    attempt([&] {
      const Roster now = roster();
      check_roster(now);
      if (!reporting_ && now.stage != RunStage::kStarting)
        reporting_ = reporter_.start(*group_, origin_.level_control.setting);
      if (now.stage == RunStage::kStarting) {
        if (!is_refitting() && refit_epochs_of(now) > 0) begin_refit(now);
        start(now);
      } else if (now.stage >= RunStage::kPublishing) {
        take_result();
      } else if (has_too_few_workers(now, origin_.least_workers)) {
        await_more_workers(*group_, now, origin_.least_workers, stop_);
      } else {
        train_epochs(now, observer);
      }
    });
  }
  return std::move(result_);
}

void RankedTraining::publish(const std::function<int(const Roster&, Communicator&)>& work) {
  for (bool is_done = false; !is_done;) {
    attempt([&] {
      const Roster now = roster();
      is_done = now.stage == RunStage::kDone && now.has(job_.rank, job_.incarnation);
      if (is_done) return;
      check_roster(now);
      reporter_.flush();
      Communicator& communicator = assembly_->communicator_for(now);
      gather_facts(now, communicator);
      const int status = work(now, communicator);
      is_done = group_->advance(now, RunStage::kDone, std::to_string(status)).stage == RunStage::kDone;
    });
  }
}

void RankedTraining::check_roster(const Roster& now) {
  require_membership(*group_, now);
  require_enough_workers(now, origin_.least_workers);
  if (has_nccl_ && group_->links(now).collectives != "nccl") {
    has_nccl_ = false;
    log_.warn("the workers have stopped using NCCL: " + group_->links(now).why_not_nccl);
  }
}

void RankedTraining::attempt(const std::function<void()>& stage) {
  attempt_stage(*group_, *assembly_, stage, has_lost_touch_);
}

bool RankedTraining::has_ended(GroupEnd::Kind kind) const {
  const std::optional<GroupEnd> end = group_->end();
  return end && end->kind == kind;
}

void RankedTraining::confirm() {
  if (job_.min_ranks > 0) group_->confirm_membership();
}

// -- the stages --

void RankedTraining::start(const Roster& roster) {
  const bool is_first_start = roster.is_first_start();
  Communicator& communicator = assembly_->communicator_for(roster);
  facts_.collectives = transport_name(communicator);
  RankSteps steps(communicator, roster.formed, Purpose::kReadiness);
  origin_.founder = parse_origin(steps.text_of_first(encode_origin(origin_))).founder;
  if (is_first_start) agree_on_layout(steps);
  if (is_first_start && roster.epoch > 1) steps.work_together([&] { strong_->update_plan(*group_, roster); });
  RunSnapshots* const snapshots = inputs().snapshots;
  std::optional<TrainingState> state;
  // The state is read before anything is dropped, which is kept should this fail.
  if (snapshots != nullptr && (is_first_start || is_rolling_back(*group_, roster))) {
    const RunSnapshots::NeededRows needed = needed_rows(roster);
    state = is_first_start ? snapshots->begin_together(inputs().data, trainer().share(), steps, needed)
                           : snapshots->roll_back_together(roster, steps, needed);
    origin_.snapshots = snapshots->origin();
  }
  strong_->start(*group_, roster, communicator);
  follow_with_snapshots(roster, communicator);
  origin_.mean = trainer().objective().mean;
  if (is_first_start && founders_ > 1 && steps.rank() == 0) log_level(inputs(), origin_.level_control, layout_, log_);
  // Whoever is through this knows that all have the state.
  steps.work_together([&] { strong_->set_initial_state(std::move(state)); });
  if (is_first_start) origin_.training_began = wall_clock_seconds();
  if (group_->advance(roster, RunStage::kTraining, encode_origin(origin_)).stage != RunStage::kTraining) return;
  const ShardPlan& plan = trainer().plan();
  changes_->record_resumption(roster, {.blocks = plan.users.blocks.size() + plan.items.blocks.size()});
}

/// Machines differ in memory, and the smallest decides.
void RankedTraining::agree_on_layout(RankSteps& steps) {
  const Thrift own = origin_.thrift;
  for (const auto& [thrift, least] : all_gather_values(steps, std::array<Rank, 2>{own, origin_.least_workers})) {
    origin_.thrift = std::max(origin_.thrift, thrift);
    origin_.least_workers = std::max(origin_.least_workers, least);
  }
  strong_->set_least_workers(origin_.least_workers);
  if (origin_.thrift > 0) {
    steps.work_together([&] {
      if (own == origin_.thrift) return;
      make_strong_training();
      strong_->load_as_founder();
    });
  }
  if (steps.rank() != 0 || founders_ == 1) return;
  const std::string line = describe_layout(inputs().options, layout_, JobShape(inputs().data.train));
  if (!line.empty()) log_.info(line);
  if (inputs().config.replication.precision != "int8" || !layout_.is_partitioned) return;
  if (layout_.fetch_rounds > 0) {
    log_.warn("replication.precision has no effect, because the mirrors do not fit in memory and are fetched exactly");
  } else if (layout_.wide_above == 0 && !layout_.is_relaxed) {
    log_.warn("replication.precision has no effect, because the workers exchange only sums");
  }
}

RunSnapshots::NeededRows RankedTraining::needed_rows(const Roster& roster) {
  RunSnapshots::NeededRows needed;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (is_partitioned(side)) needed.at(static_cast<std::size_t>(side)) = strong_->own_rows(*group_, roster, side);
  }
  return needed;
}

void RankedTraining::train_epochs(const Roster& roster, const TrainObserver& observer) {
  readers_->set_origin(origin_, inputs().data.train);
  PublishedFactors shelf(*readers_, last_starting_roster(*group_, roster).epoch, roster.formed);
  StrongHooks hooks;
  hooks.stop = stop_;
  hooks.may_exchange_in_place = !origin_.has_left_gpu;
  if (inputs().config.replication.may_relax()) serve_level_requests(roster, hooks);
  if (layout_.is_leased) hooks.lease_clock = [this] { return seconds_of_training(); };
  hooks.snapshots = inputs().snapshots;
  hooks.read_snapshot = std::bind_front(&RankedTraining::last_snapshot, this);
  hooks.on_resumed = [&](Communicator& communicator, const RecoveryFacts& facts) {
    follow_with_snapshots(roster, communicator);
    changes_->record_resumption(roster, {.blocks = facts.blocks,
                                         .moved = facts.blocks_moved,
                                         .recomputed = facts.blocks_recomputed,
                                         .restored = facts.blocks_restored});
  };
  hooks.on_epoch = observer.on_epoch;
  hooks.watch = {pace_.get(), versions_.get(), &shelf, &reporter_.meter()};
  hooks.on_finished = [&] { end_training(roster); };
  strong_->train(*group_, *assembly_, roster, hooks);
}

/// A refit starts the run again, as a rollback does. The membership view has its epochs, for workers that join later.
void RankedTraining::end_training(const Roster& roster) {
  if (inputs().refit == nullptr || Training::parse_progress(trainer().encode_progress()).was_stopped) {
    group_->advance(roster, RunStage::kPublishing);
    return;
  }
  RunOrigin next = origin_;
  next.refit_epochs = strong_->kept_epoch();
  group_->advance(roster, RunStage::kStarting, encode_origin(next));
}

void RankedTraining::begin_refit(const Roster& roster) {
  (void)assembly_->communicator_for(roster);  // This ends any failed exchange that still uses the trainer's buffers.
  if (inputs().snapshots != nullptr) inputs().snapshots->wait();
  take_result();
  first_result_ = std::exchange(result_, {});
  first_result_.users = first_result_.items = {};
  has_result_ = false;
  origin_.refit_epochs = refit_epochs_of(roster);
  take_refit_inputs();
  make_strong_training();
  if (roster.index_of(job_.rank) != 0) return;
  log_.info(fmt::format("refitting for {} epochs on the training and validation sets combined", origin_.refit_epochs));
}

void RankedTraining::take_refit_inputs() {
  refit_inputs_.emplace(*first_inputs_.refit).options.epochs = origin_.refit_epochs;
}

void RankedTraining::follow_with_snapshots(const Roster& roster, Communicator& communicator) const {
  RankSteps steps(communicator, roster.formed, Purpose::kSnapshots);
  if (inputs().snapshots != nullptr) inputs().snapshots->apply_roster_together(roster, trainer().plan(), steps);
}

std::optional<TrainingState> RankedTraining::last_snapshot(Side side, std::span<const RowRange> rows) const {
  return inputs().snapshots != nullptr ? inputs().snapshots->last_state(side, rows) : std::nullopt;
}

double RankedTraining::seconds() const {
  return wall_clock_seconds() - origin_.founder.began;
}

double RankedTraining::seconds_of_training() const {
  return std::max(0.0, wall_clock_seconds() - origin_.training_began);  // a joiner's clock may be behind
}

}  // namespace concerto
