// A rank's run, put together.
#include "cluster/run/ranked_training.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <span>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "cluster/async/epochs/epoch_service.hpp"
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
#include "train/convergence.hpp"
#include "train/training.hpp"

namespace concerto {
namespace {

LevelControlOrigin dial_origin_of(Rank founders, const WorkerInputs& inputs, bool began_partitioned) {
  const ReplicationConfig& config = inputs.config.replication;
  DialSetting setting = initial_level_setting(founders > 1 ? config : ReplicationConfig{});
  if (founders > 1 && level_follows_layout(inputs.config, inputs.options)) {
    for (TableLevel& table : setting.levels) table.level = Level::kStrong;
    return {config.control, "leased", began_partitioned ? setting : automatic_setting(inputs.config)};
  }
  // Short steps cost more than they hide, so strong takes as many as it does by collectives.
  // Leases that alternate need short ones, to tell speeds early.
  const bool descends = !inputs.options.traits().solves_rows;
  if (config.rounds == 0 && (config.placement == "ring" ? config.level == "strong" : descends)) {
    const Dataset& train = inputs.data.train;
    setting.steps.fill(descends ? kPartsPerRank * founders
                                : best_rounds(inputs.options, train.lengths(Side::kUsers).rows,
                                              train.lengths(Side::kItems).rows, train.entries(), founders));
  }
  return {config.control, config.placement, setting};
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

bool has_stopped_early(const TrainingCourse& course, const TrainOptions& options) {
  if (converged_epoch(course.epochs, options.tolerance).value_or(course.epoch) < course.epoch) return true;
  return options.stop_after > 0 &&
         epochs_without_gain(course.epochs, course.best_epoch, course.epoch) >= options.stop_after;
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
  layout_ = job_layout(has_changed_layout_ ? with_replicated_layout(inputs().config) : inputs().config,
                       inputs().options, JobShape(data.train), founders_, origin_.thrift, first_inputs_.gpu_link);
  layout_.rank = job_.rank;
  strong_.reset();
  strong_ = std::make_unique<StrongTraining>(StrongSetup{backend_, data.train, data.test, data.validation,
                                                         inputs().options, inputs().warm_start, layout_,
                                                         job_.min_ranks > 0 ? std::max(1U, config.replicas) : 0});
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
  follow_level(last_starting_roster(*group_, training));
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
                          describe_transport(links, facts_.collectives, is_asynchronous())));
    if (job_.rank == 0 && founders_ > 1 && links.are_all_on_gpus && !links.why_not_nccl.empty() && !is_asynchronous())
      log_.warn("the GPUs exchange their factors through TCP and host memory, which is much slower than NCCL: " +
                links.why_not_nccl);
  }
  has_nccl_ = facts_.collectives == "nccl";
  while (!has_result_) {
    attempt([&] {
      const Roster now = roster();
      check_roster(now);
      if (now.stage != RunStage::kStarting) gathered_.reset();
      if (!reporting_ && now.stage != RunStage::kStarting)
        reporting_ = reporter_.start(*group_, origin_.level_control.setting, !is_asynchronous());
      if (now.stage == RunStage::kStarting) {
        if (!is_refitting() && refit_epochs_of(now) > 0) begin_refit(now, observer);
        start(now);
      } else if (now.stage >= RunStage::kPublishing) {
        take_result(observer);
      } else if (has_too_few_workers(now, origin_.least_workers)) {
        await_more_workers(*group_, now, origin_.least_workers, stop_);
      } else if (now.stage == RunStage::kTraining && is_asynchronous()) {
        train_asynchronously(now, observer);
      } else {
        train_by_collectives(now, observer);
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
  follow_level(roster);
  origin_.measures_epochs |=
      is_first_start && (measures_from_start(inputs().config) || inputs().options.tolerance > 0.0);
  const RunOrigin first = parse_origin(steps.text_of_first(encode_origin(origin_)));
  origin_.founder = first.founder;
  origin_.measures_epochs = first.measures_epochs;
  if (has_changed_layout_) strong_->set_least_workers(origin_.least_workers = first.least_workers);
  if (is_first_start) agree_on_layout(steps);
  agree_on_room(steps);
  if (is_first_start && roster.epoch > 1) steps.work_together([&] { strong_->update_plan(*group_, roster); });
  RunSnapshots* const snapshots = inputs().snapshots;
  std::optional<TrainingState> state;
  // The state is read before anything is dropped, which is kept should this fail.
  if (snapshots != nullptr && (is_first_start || is_rolling_back(*group_, roster))) {
    gathered_.reset();
    const RunSnapshots::NeededRows needed = needed_rows(roster);
    state = is_first_start ? snapshots->begin_together(inputs().data, trainer().share(), steps, needed)
                           : snapshots->roll_back_together(roster, steps, needed);
    origin_.snapshots = snapshots->origin();
  }
  asynchronous_.reset();
  if (gathered_) state = gathered_;
  strong_->start(*group_, roster, communicator);
  follow_with_snapshots(roster, communicator);
  origin_.mean = trainer().objective().mean;
  origin_.data_facts = trainer().encode_progress();
  origin_.epochs_before = state ? state->course.epoch : 0;
  if (state && has_stopped_early(state->course, inputs().options)) origin_.epochs_before = inputs().options.epochs;
  origin_.level_control = dial_origin_of(founders_, inputs(), layout_.is_partitioned || has_changed_layout_);
  if (is_first_start && founders_ > 1 && steps.rank() == 0) log_level(inputs(), origin_.level_control, layout_, log_);
  // Workers may differ in which keys they name.
  if (origin_.level_control.control == "auto")
    origin_.level_control = parse_origin(steps.text_of_first(encode_origin(origin_))).level_control;
  // Whoever is through this knows that all have the state.
  steps.work_together([&] {
    if (is_asynchronous()) {
      strong_->trainer().release_entries();
      make_asynchronous_training(roster, std::move(state));
    } else {
      strong_->set_initial_state(std::move(state));
    }
  });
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
  const std::string line = describe_layout(inputs().config, inputs().options, layout_, JobShape(inputs().data.train));
  if (!line.empty()) log_.info(line);
  if (inputs().config.replication.precision != "int8" || !layout_.is_partitioned) return;
  if (layout_.fetch_rounds > 0) {
    log_.warn("replication.precision has no effect, because the mirrors do not fit in memory and are fetched exactly");
  } else if (layout_.wide_above == 0) {
    log_.warn("replication.precision has no effect, because the workers exchange only sums");
  }
}

/// Whether any epoch is left to train asynchronously is known only once the state has been read.
RunSnapshots::NeededRows RankedTraining::needed_rows(const Roster& roster) {
  RunSnapshots::NeededRows needed;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (is_partitioned(side)) needed.at(static_cast<std::size_t>(side)) = strong_->own_rows(*group_, roster, side);
  }
  if (!layout_.is_partitioned || !layout_.only_concludes) return needed;
  const AsynchronousSetup setup = asynchronous_setup(dial_origin_of(founders_, inputs(), true).setting);
  for (const RowRange rows : users_at_start(setup, roster)) add_rows(needed.front().value(), rows);
  return needed;
}

bool RankedTraining::is_asynchronous() const {
  return layout_.only_concludes && origin_.epochs_before < inputs().options.epochs;
}

bool RankedTraining::are_epochs_measured() const {
  const auto is_dialed = [](const Roster& one) { return one.change == RosterChange::kDialed; };
  return origin_.measures_epochs || std::ranges::any_of(group_->rosters_after(0), is_dialed);
}

AsynchronousSetup RankedTraining::asynchronous_setup(const DialSetting& setting) {
  return {*group_, backend_, inputs().data.train, inputs().options, inputs().warm_start, dial_meter_, setting};
}

void RankedTraining::make_asynchronous_training(const Roster& roster, std::optional<TrainingState> from) {
  AsynchronousSetup setup = asynchronous_setup(origin_.level_control.setting);
  setup.seconds = [this] { return seconds_of_training(); };
  setup.options.objective.mean = origin_.mean;
  setup.epochs_before = origin_.epochs_before;
  setup.watch = {pace_.get(), versions_.get(), nullptr, &reporter_.meter()};
  setup.snapshots = inputs().snapshots;
  setup.readers = readers_.get();
  setup.is_partitioned = layout_.is_partitioned;
  setup.least_workers = origin_.least_workers;
  setup.last_snapshot = std::bind_front(&RankedTraining::last_snapshot, this);
  setup.on_resumed = [this](const Roster& changed, const BlockMoves& moves) {
    changes_->record_resumption(changed, {.blocks = moves.blocks, .moved = moves.moved});
  };
  setup.epochs = {inputs().data.test.view(), inputs().data.validation.view(),    origin_.data_facts, nullptr,
                  are_epochs_measured(),     roster.stage != RunStage::kStarting};
  if (from && inputs().options.stop_after > 0) setup.epochs.best = std::make_shared<EpochFactors>(take_best(*from));
  asynchronous_ = make_asynchronous_node(std::move(setup), roster, std::move(from));
}

void RankedTraining::train_asynchronously(const Roster& roster, const TrainObserver& observer) {
  if (!asynchronous_) make_asynchronous_training(roster, std::nullopt);
  readers_->set_origin(origin_, inputs().data.train);
  Roster next;
  try {
    next = asynchronous_->train(observer, stop_);
  } catch (const std::exception&) {
    if (has_ended(GroupEnd::Kind::kFailed) || has_ended(GroupEnd::Kind::kCutOff)) adopt_blocks(roster);
    throw;
  }
  adopt_blocks(next.stage == RunStage::kConcluding ? next : roster);
}

/// For the result, or to be kept should the run fail.
void RankedTraining::adopt_blocks(const Roster& roster) {
  TrainedBlocks blocks = asynchronous_->blocks();
  if (blocks.epoch == 0) return;
  strong_->update_plan(*group_, roster);
  if (job_.joins) strong_->trainer().take_facts(origin_.data_facts);
  const bool concludes = roster.stage == RunStage::kConcluding;
  // Epochs are then the run's mean progress, which has come to its end.
  const bool is_complete = concludes && !blocks.was_stopped;
  const bool is_closed = is_complete && has_deadlines(inputs().options);
  if (is_complete && !is_closed && are_epochs_measured()) blocks.epoch = inputs().options.epochs;
  EpochHistory history(asynchronous_->records());
  history.extend_to(blocks.epoch);
  strong_->adopt_blocks({std::move(blocks.users.factors), std::move(blocks.items.factors), blocks.users.rates,
                         blocks.items.rates,
                         blocks.are_users_apart ? std::optional(std::move(blocks.current_users)) : std::nullopt,
                         history.history_until(blocks.epoch - 1).epochs, blocks.epoch, blocks.was_stopped, is_closed});
  // What is salvaged until members have agreed.
  if (inputs().options.stop_after > 0) strong_->trainer().adopt_measured(asynchronous_->epochs().local_history());
}

void RankedTraining::train_by_collectives(const Roster& roster, const TrainObserver& observer) {
  readers_->set_origin(origin_, inputs().data.train);
  PublishedFactors shelf(*readers_, last_starting_roster(*group_, roster).epoch, roster.formed);
  StrongHooks hooks;
  hooks.stop = stop_;
  hooks.may_exchange_in_place = !origin_.has_left_gpu;
  if (can_change_layout()) serve_level_requests(roster, hooks);
  if (inputs().config.replication.leases_between_epochs || can_change_layout())
    hooks.lease_clock = [this] { return seconds_of_training(); };
  hooks.snapshots = inputs().snapshots;
  hooks.read_snapshot = std::bind_front(&RankedTraining::last_snapshot, this);
  hooks.on_resumed = [&](Communicator& communicator, const RecoveryFacts& facts) {
    RankSteps steps(communicator, roster.formed, Purpose::kReadiness);
    agree_on_room(steps);
    follow_with_snapshots(roster, communicator);
    changes_->record_resumption(roster, {.blocks = facts.blocks,
                                         .moved = facts.blocks_moved,
                                         .recomputed = facts.blocks_recomputed,
                                         .restored = facts.blocks_restored});
  };
  if (roster.stage == RunStage::kTraining) {
    hooks.on_epoch = observer.on_epoch;
    hooks.watch = {pace_.get(), versions_.get(), &shelf, &reporter_.meter()};
  }
  if (asynchronous_ && are_epochs_measured()) {
    hooks.agree_on_course = [&](Communicator& communicator, std::uint32_t epoch) {
      RankSteps steps(communicator, roster.formed, Purpose::kDataFacts);
      const OwnUsers own{strong_->own_rows(*group_, roster, Side::kUsers),
                         inputs().options.rank + (inputs().options.objective.biases ? 1U : 0U)};
      return asynchronous_->epochs().finalize_history(steps, epoch,
                                                      layout_.is_partitioned ? std::optional(own) : std::nullopt);
    };
  }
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
  // An asynchronous run keeps the epoch of its slowest block, but `epochs` is the average that its blocks must reach.
  const TrainOptions& options = inputs().options;
  const bool runs_all_epochs = asynchronous_ && options.stop_after == 0 && options.tolerance == 0.0;
  next.refit_epochs = runs_all_epochs ? options.epochs : strong_->kept_epoch();
  group_->advance(roster, RunStage::kStarting, encode_origin(next));
}

void RankedTraining::begin_refit(const Roster& roster, const TrainObserver& observer) {
  (void)assembly_->communicator_for(roster);  // This ends any failed exchange that still uses the trainer's buffers.
  if (inputs().snapshots != nullptr) inputs().snapshots->wait();
  take_result(observer);
  first_result_ = std::exchange(result_, {});
  first_result_.users = first_result_.items = {};
  has_result_ = false;
  asynchronous_.reset();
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
