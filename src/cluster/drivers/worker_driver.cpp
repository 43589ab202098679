// The driver of one worker of a job.
//
// The initial workers first complete the rendezvous. They then prepare the run under one membership view, and start
// over if a worker is lost or replaced meanwhile. A worker that joins a running job loads its data first, so that it
// does not hold up the others. After training, the survivors of a loss repeat the conclusion of the run. If the job
// fails, one of them saves the last complete epoch.
#include <algorithm>
#include <array>
#include <chrono>
#include <ctime>
#include <filesystem>
#include <future>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/checksum.hpp"
#include "base/progress/activity.hpp"
#include "base/progress/long_step.hpp"
#include "base/system/machine_name.hpp"
#include "base/system/processors.hpp"
#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/drivers/program_run.hpp"
#include "cluster/exchange/critical_path.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "cluster/membership/connections.hpp"
#include "cluster/membership/stage_attempt.hpp"
#include "cluster/metrics/waiting_advice.hpp"
#include "cluster/recovery/survivors.hpp"
#include "cluster/run/model_writing.hpp"
#include "cluster/run/ranked_training.hpp"
#include "cluster/run/sizing/layout.hpp"
#include "cluster/run/sizing/rank_memory.hpp"
#include "cluster/run/spread_model.hpp"
#include "cluster/run/too_few_workers.hpp"
#include "cluster/start/job_data.hpp"
#include "cluster/start/settled_run.hpp"
#include "config/fit.hpp"
#include "config/paths.hpp"
#include "io/storage/requests.hpp"
#include "io/storage/storage.hpp"
#include "load/own_rows.hpp"
#include "model/lineage.hpp"
#include "model/manifest.hpp"
#include "model/versions/succession.hpp"
#include "run/finishing.hpp"
#include "run/run_checks.hpp"
#include "train/salvage.hpp"
#include "train/spread_rows.hpp"

namespace concerto {
namespace {

/// Gathers the facts of all workers and returns them. `require_alike` throws if they are incompatible.
std::vector<RankFacts> gather_matching_facts(const RankFacts& own, const data::Team& team) {
  std::vector<RankFacts> all;
  for (const std::string& facts : team.gather(facts_to_json(own))) all.push_back(parse_facts(facts));
  require_alike(all);
  return all;
}

/// Returns the layout of a candidate of `model.auto`, after checking this worker's memory. Candidates are trained at
/// level strong. They are replicated only if the job asks for that, which keeps its result bit-identical.
ShardedOptions trial_layout(const data::Team& team, Run& run, JobEnvironment job, Config config, const Dataset& sample,
                            const TrainingFeatures& features, const TrainOptions& options) {
  const ReplicationConfig given = std::exchange(config.replication, {});
  if (given.layout == "replicated" || given.collective == "factors") config.replication.layout = "replicated";
  job.world_size = static_cast<Rank>(team.size());
  job.fewest_ranks = 0;
  LoadedData data;
  data.train = {sample.by_user(), sample.by_item()};
  data.features = features;
  const MemoryCheckResult memory =
      require_rank_memory(config, options, data, run.engine, job, run.workers_sharing_memory());
  ShardedOptions layout = memory.predictor.value().layout_with(job.world_size, team.max(memory.thrift));
  layout.rank = static_cast<Rank>(team.index());
  layout.digest_every = 0;
  return layout;
}

/// Trains a candidate of `model.auto` with all workers, within `RankSteps::work_as_team`. Each has all interactions of
/// the sample. If training diverges, all workers throw the same error. After a request to stop, the result is
/// meaningless.
TrainResult train_jointly(RankSteps& steps, const data::Team& team, Run& run, const JobEnvironment& job,
                          const std::stop_token& stop, Config config, const Dataset& sample,
                          const TrainingFeatures& features, const TrainOptions& options,
                          std::optional<WarmStart> start) {
  const ShardedOptions layout = trial_layout(team, run, job, std::move(config), sample, features, options);
  std::array<FactorTable, 2> own;
  if (start && layout.is_partitioned) {
    const ShardPlan plan = shard_plan(sample, options, layout);
    own = {redistribute_rows(team, *start->users, owned_rows(plan.users, layout.rank)),
           redistribute_rows(team, *start->items, owned_rows(plan.items, layout.rank))};
    start = {&own.front(), &own.back()};
  }
  const SharedHeldOut none;
  ShardedTrainer trainer(run.engine.backend(), sample, none, none, options, start, layout);
  const auto exchange = [&](const Exchange& parts) {
    (void)team.any(false);  // This throws if the work of another worker has failed.
    const PeerWait waiting;
    steps.all_gather(parts.buffer, parts.blocks);
  };
  trainer.connect({team, [&](Transfer& transfer) {
                     (void)team.any(false);
                     const PeerWait waiting;
                     steps.exchange(transfer.pieces());
                   }});
  exchange(trainer.facts());
  trainer.take_facts();
  for (std::uint32_t epoch = trainer.tie({});; ++epoch) {
    for (const Side side : {Side::kItems, Side::kUsers}) trainer.sweep_now(epoch, side);
    trainer.measure(epoch, stop.stop_requested());
    exchange(trainer.sums());
    if (!trainer.decide(epoch) || epoch == options.epochs) break;
  }
  trainer.prepare_result();
  exchange(trainer.result());
  trainer.measure_result();
  exchange(trainer.sums());
  trainer.take_result();
  return trainer.finish();
}

/// Takes a worker from its command line up to its first epoch.
class WorkerStart : public RunDriver {
 public:
  /// Connects to the job's store.
  WorkerStart(ProgramRun& run, const JobEnvironment& job)
      : RunDriver(run), run_(run), job_(job), job_store_(job, run.config), refit_(run.for_refit(0)) {
    const Config& config = run.config;
    if (run.is_first && !config.security.audit_log.empty()) {
      begin_audit_log(job_store_.store(), config.security.audit_log, job.job,
                      std::chrono::milliseconds(config.cluster.meet_limit_ms));
    }
    job_ = with_policy(job, job_store_.store(), config.cluster);
  }

  /// The data and the model may read from other workers, and must not outlive the connections.
  ~WorkerStart() override {
    run_.model = {};
    run_.data = nullptr;
  }

  void start(const Preparation& prepare) override {
    if (!job_.joins || replaces_loading_founder(job_store_.store(), job_, run_.config.cluster, run_.stop)) {
      join_group(facts_before_loading(), job_.joins);
      bool has_lost_touch = false;
      for (Roster now = group_->roster(); now.is_first_start(); now = group_->roster())
        attempt_stage(
            *group_, *assembly_, [&] { start_as_initial_worker(now, prepare); }, has_lost_touch);
    }
    if (job_.joins) join_training(prepare);
    // If training has not been set up here, the other workers can only have begun by evicting this one.
    if (!training_) require_membership(*group_, group_->roster());
    if (snapshots_) snapshots_->set_lineage(run_.lineage);
    begun_.set_value(training_.get());
  }

  /// A worker that already has its data keeps it, but still helps the others to load theirs.
  std::shared_ptr<LoadedData> load(const data::Team& team, const std::stop_token& stop) override {
    Config given = original_config_;
    if (!given.data.event_store.empty()) {
      // All workers read the event store up to the earliest of their positions. That is the position of any worker that
      // has already loaded its data or is resuming a run.
      const EventPosition position = team.min(run_.config.data.event_position);
      given.data.event_position = run_.config.data.event_position = run_.source.events.begin()->second.position =
          position;
    }
    const auto load_into = [&](std::shared_ptr<LoadedData>& data, const DataSpec& rules, const Log& log) {
      if (!team.any(data == nullptr)) return;
      JobData loaded = load_job_data(
          {given, rules, run_.budget(run_.workers_sharing_memory()), team, log, stop, links()}, run_.engine.pool());
      subscribe_to_membership(directories_.emplace_back(std::move(loaded.directory)));
      if (!data) data = std::make_shared<LoadedData>(std::move(loaded.data));
    };
    load_into(data_, run_.rules, run_.log);
    // The data of a refit is loaded now, while all workers can share the work.
    if (original_config_.solver.refit) load_into(refit_data_, refit_.rules, Log());
    return data_;
  }

  void agree_on_data(const data::Team& team) override {
    if (settled_) return adopt_initial_settings(*settled_);
    enter_phase(JobPhase::kStarting);
    RankFacts loaded = facts_before_loading();
    loaded.data = data_->parts;
    gather_matching_facts(loaded, team);  // The next steps exchange arrays whose sizes depend on the data.
    gpu_link_ = team.min(gpu_link_);
  }

  void require_memory() override {
    refit_ = run_.for_refit(run_.options.epochs);
    if (refit_data_) refit_.prepare_data(*refit_data_, run_.engine, Log());
    memory_ = require_rank_memory(run_.config, run_.options, refit_data_ ? *refit_data_ : *data_, run_.engine, job_,
                                  run_.workers_sharing_memory(), gpu_link_);
    try {
      if (refit_data_) refit_warm_ = refit_.load_warm_start_tables(*refit_data_, nullptr);
    } catch (const Error& error) {
      // The warm-start model may have been removed or replaced since the job began. A joining worker must not end the
      // job for that.
      if (!job_.joins) throw;
      run_.log.warn(fmt::format("this worker will begin the refit from random factors: {}", error.what()));
    }
  }

 protected:
  /// Returns the data of the first training, or of the refit once that has begun.
  [[nodiscard]] std::shared_ptr<LoadedData> current_data() const {
    return training().is_refitting() ? refit_data_ : data_;
  }
  [[nodiscard]] RankedTraining& training() const noexcept { return *training_; }

  ProgramRun& run_;
  /// If this worker replaced another before the first epoch, this describes it as an initial worker.
  JobEnvironment job_;

 private:
  /// Returns the facts that workers compare before loading data. They omit the warm start, because it is not yet known
  /// whether that model exists.
  [[nodiscard]] RankFacts facts_before_loading() const {
    Config given = original_config_;
    given.model.warm_start.clear();
    return facts_of_worker(job_, job_store_, given, run_.engine);
  }

  [[nodiscard]] RankFacts facts_after_loading() const {
    RankFacts facts = facts_of_worker(job_, job_store_, run_.config, run_.engine);
    facts.data = data_->parts;
    return facts;
  }

  void join_group(RankFacts facts, bool replaces_founder) {
    const auto refuse_rollback = [begun = begun_.get_future().share(), rank = job_.rank](const std::string& snapshot) {
      if (begun.wait_for(std::chrono::seconds(10)) == std::future_status::ready)
        return begun.get()->refuse_rollback(snapshot);
      return fmt::format("rank {} is still starting; try again", rank);
    };
    const auto least_workers = [](const std::string& note) { return parse_origin(note).least_workers; };
    group_ = std::make_shared<Group>(GroupSetup{job_, job_store_, run_.config, run_.log, std::move(facts), run_.stop,
                                                refuse_rollback, least_workers, replaces_founder});
    assembly_ = std::make_shared<GroupConnector>(*group_);
    if (run_.config.security.plain_channel && group_->links(group_->roster()).collectives == "channel") {
      run_.log.warn(
          "security.plain_channel is set: traffic between workers is NOT encrypted, and workers are not authenticated");
    }
  }

  void start_as_initial_worker(const Roster& roster, const Preparation& prepare) {
    require_membership(*group_, roster);
    run_.cuts_short("stopped while loading data; nothing was saved");
    if (std::exchange(job_.joins, false)) {
      run_.joins = false;
      drop_missing_warm_start(run_.config, Log());
      run_.recorded_config.model.warm_start = run_.config.model.warm_start;
    }
    Communicator& communicator = assembly_->communicator_for(roster);
    RankSteps steps(communicator, roster.formed, Purpose::kPreparation);
    training_.reset();
    snapshots_.reset();
    run_.is_first = steps.rank() == 0;
    // The memory check assumed the layout that was chosen for the first GPU link speed, so keep that speed if the
    // membership changes.
    if (!run_.has_room) gpu_link_ = gpu_link_speed(group_->links(roster), communicator.name());

    // Interrupts long steps as soon as the membership changes or a stop is requested.
    std::stop_source interruption;
    const std::stop_callback on_signal(run_.stop, [&] { interruption.request_stop(); });
    const std::shared_ptr<void> subscription = group_->on_change([&] {
      if (group_->roster().formed > roster.formed || group_->end()) interruption.request_stop();
    });
    Rank least_workers = 1;
    try {
      steps.work_as_team([&](const data::Team& team) {
        train_trial =
            std::bind_front(train_jointly, std::ref(steps), team, std::ref(run_), job_, interruption.get_token());
        prepare(team, interruption.get_token());
        compare_workers(team);
        least_workers = team.max(memory_.least_workers);
      });
    } catch (const Error& error) {
      if (error.code() == ErrorCode::kCancelled && !run_.stop.stop_requested() && interruption.stop_requested())
        throw Regroup();
      throw;
    }
    if (steps.ranks() < least_workers) return await_more_workers(*group_, roster, least_workers, run_.stop);
    if (run_.is_first) {
      record_final_settings(job_store_.store(), job_.rank, run_.config.cluster,
                            {run_.shared_settings(), facts_after_loading(), kChoicesCodec.encode_text(run_.choices)});
    }
    make_training();
    training_->found(roster);
  }

  void join_training(const Preparation& prepare) {
    settled_ = await_final_settings(job_store_.store(), run_.config.cluster, run_.stop);
    if (!settled_) {
      if (!group_) join_group(facts_before_loading(), false);  // Throws an error that explains why joining fails.
      throw Error(ErrorCode::kIo, "the run did not begin to train, so this worker cannot join it");
    }
    {
      // Other workers may be waiting for this load, because this worker is already a member if training began just as
      // it joined.
      const AwaitedWork owed;
      run_.pin_events(StoredConfig(settled_->settings));
      prepare({}, run_.stop);
    }
    require_like_founder(settled_->facts, job_.rank, facts_after_loading());
    if (!group_) {
      join_group(facts_after_loading(), false);
      for (const JobDirectory& directory : directories_) subscribe_to_membership(directory);
    }
    make_training();
    training_->join();
    if (const std::optional<std::uint64_t> digest = settled_->founder.replaced_digest) {
      run_.lineage = Lineage::derived_from(nullptr);
      run_.lineage->record_digest(run_.config.output.model, *digest);
    }
  }

  [[nodiscard]] WorkerLinks links() const {
    constexpr std::chrono::milliseconds kLeastPatience{10'000};
    const Identity self{job_.job, Role::kRank, job_.rank, job_.incarnation};
    const auto make_network = [this] { return make_rank_network(job_, job_store_, original_config_); };
    std::optional<PortRange> ports = parse_port_range(original_config_.cluster.ports);
    // Use only the lower half of the port range, which leaves the upper half free for exchanging factors.
    if (ports) ports->last = static_cast<std::uint16_t>(ports->first + ports->size() / 2);
    const bool may_listen = group_ && group_->has_spare_ports();
    return {self, make_network, may_listen ? group_->links(group_->roster()).addresses.at(job_.rank) : "", ports,
            std::max(kLeastPatience, 2 * std::chrono::milliseconds(original_config_.cluster.dead_after_ms))};
  }

  void subscribe_to_membership(const JobDirectory& directory) {
    if (!directory.parts || !group_) return;
    const auto tell = [parts = directory.parts, group = group_.get()] { parts->update_peers(group->roster()); };
    subscriptions_.push_back(group_->on_change(tell));
    tell();
  }

  /// Adopts the settings of the initial workers. The model in `model.warm_start` may have been replaced, created or
  /// removed since they read it. A joining worker therefore gets its factors from the other workers, and takes the
  /// settings that depend on that model from `settled`.
  void adopt_initial_settings(const FinalRunSettings& settled) {
    Config& config = run_.config;
    run_.continue_from(StoredConfig(settled.settings));
    run_.choices = kChoicesCodec.decode_or_throw(settled.choices, "choices of model.auto");
    const std::string start = std::exchange(config.model.warm_start, "");
    const bool was_warm = !start.empty() && settled.founder.warm_rank > 0;
    if (was_warm) {
      if (std::erase(config.unnamed, "model.rank") > 0) config.model.rank = settled.founder.warm_rank;
      if (config.model.objective == "explicit" && std::erase(config.unnamed, "model.biases") > 0)
        config.model.biases = settled.founder.has_biases;
    }
    founders_ = settled.founders;
    gpu_link_ = settled.founder.gpu_link;
    run_.resolve_defaults_from_data(data_->train, Log());
    run_.has_settings = true;
    if (was_warm) run_.recorded_config.model.warm_start = config.model.warm_start = start;
  }

  void compare_workers(const data::Team& team) {
    const RankFacts own = facts_after_loading();
    const std::vector<RankFacts> all = gather_matching_facts(own, team);
    has_left_gpu_ = team.any(own.place.uses_gpu != group_->setup().facts.place.uses_gpu);
    if (!has_left_gpu_) return;
    gpu_link_ = 0.0;
    std::multimap<Rank, RankFacts> workers;
    for (const Rank rank : team.gather(job_.rank)) workers.emplace(rank, all[workers.size()]);
    if (const std::string warning = compare_backends(workers, run_.config.compute.deterministic); !warning.empty())
      run_.first_log().warn(warning);
  }

  void make_training() {
    const Config& config = run_.config;
    group_->apply_final_config();
    snapshots_ = run_.open_checkpoints(job_.rank, std::bind_front(&JobStore::audit, &job_store_));
    warm_start_ = to_warm_start(run_.warm);
    refit_start_ = to_warm_start(refit_warm_);
    WorkerInputs inputs{config,
                        *data_,
                        run_.options,
                        warm_start_,
                        memory_,
                        snapshots_.get(),
                        run_.load_seconds,
                        has_left_gpu_,
                        !run_.page.empty()};
    inputs.gpu_link = gpu_link_;
    if (run_.lineage) inputs.replaced_digest = run_.lineage->digest_at(config.output.model);
    if (refit_data_) {
      inputs.refit = &refit_inputs_.emplace(WorkerInputs{config, *refit_data_, refit_.options, refit_start_, memory_});
    }
    training_ = std::make_unique<RankedTraining>(group_, assembly_, inputs, run_.engine.backend());
  }

  JobStore job_store_;
  Rank founders_ = job_.world_size;
  std::optional<FinalRunSettings> settled_;  ///< The settings of the running job that this worker joins.
  bool has_left_gpu_ = false;
  double gpu_link_ = 0.0;
  /// The directories of the data, and those that this worker has since helped to prepare for other workers.
  std::vector<JobDirectory> directories_;
  std::shared_ptr<LoadedData> data_;
  std::shared_ptr<LoadedData> refit_data_;
  TrainingSetup refit_;
  Config original_config_ = run_.recorded_config;  ///< The configuration before any setting was derived from the data.
  MemoryCheckResult memory_;
  std::optional<WarmStartFactors> refit_warm_;
  std::optional<WarmStart> warm_start_;
  std::optional<WarmStart> refit_start_;
  std::optional<WorkerInputs> refit_inputs_;
  std::unique_ptr<RunSnapshots> snapshots_;
  std::promise<const RankedTraining*> begun_;
  std::unique_ptr<RankedTraining> training_;
  // `training_` shares these two objects, and must be their last owner.
  std::shared_ptr<Group> group_;
  std::shared_ptr<GroupConnector> assembly_;
  std::vector<std::shared_ptr<void>> subscriptions_;  ///< Declared last, so that they end before `group_` is released.
};

/// Returns the coordinator's message that says where the model is. Local paths include the host name, because the
/// message is also logged on other machines.
std::string describe_model_location(const std::string& target, const Publication& publication) {
  const auto placed = [](const std::string& path) {
    return storage::is_remote(path) ? path : machine_name() + ":" + normalized_absolute_path(path).string();
  };
  if (publication.status == PublicationStatus::kRefused && !publication.model.empty()) {
    return fmt::format("the model was saved as {}, but is not the current version: {}", placed(publication.model),
                       fmt::join(publication.reasons, "; "));
  }
  if (publication.status == PublicationStatus::kRefused) {
    return fmt::format("no model was written to {}: {}", placed(target), fmt::join(publication.reasons, "; "));
  }
  if (publication.status == PublicationStatus::kPublished) return "the model is at " + placed(publication.model);
  return "the run did not finish; the last complete epoch is at " + placed(publication.model);
}

/// Creates the parent directories of the outputs. At startup they were checked only on the machine of the initial rank
/// 0, and the coordinator may have changed. Errors are ignored here, because writing the outputs reports them.
void create_output_directories(const OutputConfig& output, const std::string& page) {
  for (const std::string& path : {output.model, output.report, page}) {
    std::error_code ignored;
    if (!path.empty()) std::filesystem::create_directories(storage::folder_beside(path), ignored);
  }
}

/// Returns the path of the lock that a survivor of a failed job needs to save a model.
std::string survivor_lock_path(const Config& config) {
  const std::string partial = partial_path(config.output.model).string();
  if (!storage::is_remote(partial)) return partial + ".lock";
  // For a remote model, the lock file is local. Workers on other machines may therefore upload the same epoch too, and
  // one of the copies is kept.
  const std::string name = fmt::format("concerto-{}.lock", checksum_text(checksum(std::as_bytes(std::span(partial)))));
  return (storage::folder_beside(partial) / name).string();
}

std::unique_ptr<SurvivorLock> take_survivor_lock(const Config& config) {
  return std::make_unique<SurvivorLock>(survivor_lock_path(config),
                                        std::chrono::milliseconds(config.cluster.operation_limit_ms));
}

/// Trains and concludes the run with the other workers.
class WorkerDriver final : public WorkerStart {
 public:
  using WorkerStart::WorkerStart;

  /// Runs the training, and returns this worker's exit status.
  int take_part() {
    try {
      run_training(run_, *this);
    } catch (const std::exception& failure) {
      if (!has_begun_) throw;
      if (training().has_ended(GroupEnd::Kind::kLeft) || training().has_ended(GroupEnd::Kind::kTooLate)) {
        run_.log.info(failure.what());
        return 0;
      }
      if (!has_final_outcome_ || !training().has_ended(GroupEnd::Kind::kFailed)) {
        if (job_.world_size > 1 || training().roster().formed > 1) save_last_epoch(failure);
        throw;
      }
      run_.log.warn(fmt::format("the run failed after its work was complete: {}", failure.what()));
    }
    // Other workers return 0, because the launcher ends the job at the first nonzero status, which could cut off the
    // coordinator's summary.
    if (!run_.is_first) return 0;
    if (!has_reported_) {
      if (checkpoints_ != nullptr) run_.snapshots = checkpoints_->finish();
      write_report();
    }
    run_.print_summary();
    if (!advice_.empty()) run_.log.info(advice_);
    return static_cast<int>(run_.verdict.status);
  }

  [[nodiscard]] bool has_begun() const noexcept { return has_begun_; }

  void train() override {
    run_.cuts_short(nullptr);
    // This must be true both if the user sent the signal and if the launcher is ending a failed run, because a worker
    // cannot tell the two apart.
    run_.leaves("the last epoch that all workers complete, if any, will be saved");
    earlier_output_ = identity_of_model(output_);
    earlier_partial_ = identity_of_model(partial_path(run_.config.output.model));
    checkpoints_ = training().first_inputs().snapshots;
    has_begun_ = true;

    const double began = training().seconds();
    const std::clock_t clock_at_start = std::clock();
    TrainingOutcome& outcome = run_.outcome;
    outcome.result = training().train({{}, show_epochs()});
    busy_cores_ = static_cast<double>(std::clock() - clock_at_start) / CLOCKS_PER_SEC / (training().seconds() - began);
    run_.options = training().inputs().options;
    run_.data = current_data();
    has_model_ = true;
    if (!training().is_refitting()) return;
    outcome.mark_as_refit(training().first_result(), run_.data->train.entries());
    if (!finishing_alters_rows(run_)) return;
    outcome.result.final_validation.reset();
    if (training().roster().index_of(job_.rank) == 0)
      run_.log.info(
          "there are no final validation metrics, because a job applies recency, trends and cold rows only after the "
          "refit");
  }

  void conclude(const std::function<void()>& conclusion) override {
    training().publish([&](const Roster& roster, Communicator& communicator) {
      const storage::ExtendedRetryScope patience;
      RankSteps& steps = steps_.emplace(communicator, roster.formed, Purpose::kPublication);
      roster_ = roster;
      run_.is_first = steps.rank() == 0;
      if (run_.is_first && roster.formed > 1) create_output_directories(run_.config.output, run_.page);
      has_new_first_ = training().first_of_publishing().members.front().rank != roster.members.front().rank;
      if (has_new_first_) {
        has_final_outcome_ = false;
        if (run_.is_first) training().confirm();
        steps.work_together([&] {
          if (run_.is_first) fence_predecessor();
          if (checkpoints_ != nullptr) checkpoints_->apply_roster(roster);
        });
      }
      assemble_model(steps);
      writing = write_hooks(communicator, steps);
      conclusion();
      return static_cast<int>(run_.verdict.status);
    });
  }

  void work_together(const std::function<void(const data::OwnUsers&)>& work) override {
    steps_.value().work_as_team([&](const data::Team& team) {
      work(data::OwnUsers::from_rows(team, owned_rows(plan_.users, static_cast<Rank>(team.index())), plan_.users.rows));
    });
  }

  void publish(const std::function<void()>& write) override {
    RankSteps& steps = steps_.value();
    const OutputConfig& output = run_.config.output;
    run_.outcome.test.reset();
    enter_phase(JobPhase::kPublishing);
    // Share the message about the model's location before writing the model, so that a failed exchange cannot fail a
    // run whose model is already in place.
    std::string word = steps.text_of_first(run_.is_first ? describe_model_location(output.model, run_.verdict) : "");
    const bool is_elsewhere = run_.is_first && model_address(output.model) != training().founder().model;
    const bool is_displaced = roster_.formed > 1 && sum_over_ranks(steps, is_elsewhere ? 1 : 0) > 0;
    std::unique_ptr<SurvivorLock> turn;  // It keeps survivors from inspecting the output path during the commit.
    bool is_missing = false;
    steps.work_together([&] {
      if (!run_.is_first || !should_write_model(run_.verdict.status, output)) return;
      try {
        if (steps.ranks() > 1 || roster_.formed > 1) turn = take_survivor_lock(run_.config);
      } catch (const Error&) {  // NOLINT(bugprone-empty-catch): The model is written without the lock.
      }
      is_missing = staged_.empty() || !complete_if_placed(run_.model, run_.verdict.target);
    });
    std::string writers;
    if (sum_over_ranks(steps, is_missing ? 1 : 0) > 0) {
      const LongStep step("writing the model");
      write();
      writers = fmt::format(", with rows from {} of {} workers", written_.writers, steps.ranks());
      if (!written_.is_seen_here) word += ", in a directory that is not shared with this machine";
    }
    log_model_location(word, writers, is_displaced);
    has_final_outcome_ = true;
  }

  /// Checkpoints are finished after the model is written, so that a slow or failed checkpoint disk cannot cause the
  /// loss of the model.
  void report() override {
    RankSteps& steps = steps_.value();
    if (checkpoints_ != nullptr) finish_checkpoints(steps);
    if (run_.is_first && has_new_first_) remove_stale_temporaries(run_.config.output.model, run_.log);
    training().measure_critical_path(steps);
    if (run_.is_first) {
      const WorkingThread working;
      write_report();
      advice_ = find_wait_advice();
    }
    (void)sum_over_ranks(steps, 0);  // A barrier, so that no worker declares the run done before the report is written.
  }

 private:
  /// Returns the callback with which the coordinator shows each epoch. The remaining time is estimated from
  /// consecutively displayed epochs, so the display begins anew after a gap or a rollback, and for the refit.
  std::function<void(const EpochRecord&)> show_epochs() {
    const auto restart = [this] {
      const WorkerInputs& inputs = training().inputs();
      return run_.observe(inputs.options.epochs, inputs.data.train.entries());
    };
    return [this, restart, shown = restart(), inputs = &training().inputs(),
            last = 0U](const EpochRecord& record) mutable {
      if (std::exchange(inputs, &training().inputs()) != &training().inputs()) shown = restart();
      const bool is_first = training().roster().index_of(job_.rank) == 0;
      if (is_first) shown.on_epoch(record);
      if (record.epoch <= std::exchange(last, record.epoch) || !is_first) shown = restart();
    };
  }

  void fence_predecessor() {
    if (!run_.has_verdict) return;  // Nothing is written until all workers have the verdict.
    constexpr std::chrono::milliseconds kLivingWritersEndWithin{1000};
    const OutputConfig& output = run_.config.output;
    const Publication& publication = run_.verdict;
    std::ranges::for_each(staged_, revoke_staged);
    if (should_write_model(publication.status, output))
      fence_model_writers(publication.target, kLivingWritersEndWithin);
    if (!output.report.empty()) revoke_staged_for(output.report, kLivingWritersEndWithin);
    if (!run_.page.empty()) revoke_staged_for(run_.page, kLivingWritersEndWithin);
    std::error_code ignored;
    std::filesystem::remove(survivor_lock_path(run_.config), ignored);  // The predecessor may still hold it.
  }

  /// Takes the matrices out of the model, but only once.
  SpreadModel& spread_model() {
    if (spread_) return *spread_;
    TrainOptions options = run_.options;
    options.objective = run_.model.objective;
    return spread_.emplace(run_.model,
                           LostRowProblem{run_.engine.backend(), run_.data->train, options, training().home_side()},
                           training().trainer().result_mirrors());
  }

  /// Gives `run_.model` the factors from the end of training, and decides which worker finishes and writes which rows.
  void assemble_model(RankSteps& steps) {
    plan_ = training().trainer().plan();
    training().release_share();
    steps.work_as_team([&](const data::Team& team) {
      if (const std::size_t lost = spread_model().locate(plan_, team); lost > 0) {
        run_.first_log().warn(
            fmt::format("{} of {} blocks were lost after training, and are recomputed from the other "
                        "factors and the interactions",
                        lost, plan_.users.blocks.size() + plan_.items.blocks.size()));
      }
      spread_model().restore(run_.model);
      load_items(run_.model, owned_rows(plan_.items, steps.rank()));
    });
  }

  ModelWriteHooks write_hooks(Communicator& communicator, RankSteps& steps) {
    const auto write = [this, &communicator](const Model& model, const ModelTarget& target) {
      const WritingHooks hooks{[this](const std::filesystem::path& staged) { staged_.push_back(staged); },
                               [this] { training().confirm(); }};
      written_ = write_model_together(model, target, plan_, communicator, roster_.formed, hooks);
    };
    const auto ask_first = [this, &steps](const std::function<std::string()>& ask) {
      std::string answer;
      steps.work_together([&] { answer = run_.is_first ? ask() : ""; });
      return steps.text_of_first(answer);
    };
    return {write, ask_first, [](const Error& error) { return dynamic_cast<const SharedError*>(&error) != nullptr; },
            [&steps](const Error& error) { steps.fail_together(error); }};
  }

  /// Logs where the model is. Only the coordinator and the first worker on each machine log anything.
  void log_model_location(const std::string& word, const std::string& writers, bool is_displaced) {
    const Log& log = run_.log;
    if (run_.is_first) {
      if (std::exchange(has_logged_location_, true)) return;
      log_publication(run_.config.output.model, run_.verdict, log, writers);
    }
    if (job_.local_rank != 0 && !run_.is_first) return;
    if (is_displaced) {
      const char* const judged =
          run_.config.output.publish_if.empty() ? "" : " and output.publish_if was not checked against it";
      log.warn(fmt::format(
          "the run finished in a different location than it started in, and its report is written there too: "
          "{}. Unless the directory is shared, {} is NOT updated{}",
          word, training().founder().model, judged));
      return;
    }
    if (job_.local_size == job_.world_size) return;
    // The coordinator has already logged a warning if the model was not published.
    if (run_.verdict.status == PublicationStatus::kPublished || run_.is_first) {
      log.info(word);
    } else {
      log.warn(word);
    }
  }

  void finish_checkpoints(RankSteps& steps) {
    SnapshotFacts facts;
    steps.work_together([&] { checkpoints_->wait(); });
    steps.work_together([&] { facts = checkpoints_->finish(); });
    // A coordinator that joined late has counted only part of the run, so report the totals of the longest-serving
    // worker if they are larger. That worker's totals are smaller if only the coordinator writes checkpoints.
    if (const Rank eldest = training().eldest(roster_); eldest != 0) {
      facts.bytes = std::max(facts.bytes, all_gather_values(steps, facts.bytes)[eldest]);
      facts.seconds = std::max(facts.seconds, all_gather_values(steps, facts.seconds)[eldest]);
    }
    run_.snapshots = std::move(facts);
  }

  void write_report() {
    has_final_outcome_ = false;
    const JobStore& store = training().meeting_place();
    run_.load_seconds = training().founder().load_seconds;
    run_.replication = training().replication();
    run_.membership = training().membership();
    store.audit(run_.publication_event());
    run_.audit = store.audit_head();
    if (job_.joins) run_.total_seconds = training().seconds();
    run_.watch = training().watch();
    if (run_.watch != nullptr) run_.watch->catch_up(store.store());
    // The callback confirms that this worker may still write. A coordinator that takes over after that check finds the
    // staged files and revokes them. A failed run gets no new coordinator, so it needs no check.
    run_.report([this] {
      if (!training().has_ended(GroupEnd::Kind::kFailed)) training().confirm();
    });
    has_final_outcome_ = has_reported_ = true;
  }

  [[nodiscard]] std::string find_wait_advice() const {
    const ReplicationFacts& facts = training().replication();
    if (facts.ranks < 2 || facts.seconds < kShortestAdvisedSeconds) return {};
    const WorkerInputs& inputs = training().inputs();
    monitor::JobWatch watch(job_.job, "");
    watch.catch_up(training().meeting_place().store());
    const Processors processors = processors_of_this_process();
    const double cores =
        std::min<double>(run_.engine.pool().size(), processors.quota.value_or(processors.present) / job_.local_size);
    return waiting_advice(
        inputs.config, watch.with_history([](const monitor::JobHistory& history) { return history.state(); }),
        {.has_network = job_.local_size < facts.ranks || !inputs.config.cluster.channel_reached_at.empty(),
         .can_send_changes = training().sends_mostly_rows() && facts.collectives != "nccl",
         .processor_load = busy_cores_ / cores});
  }

  /// Saves the last complete epoch as MODEL.partial, unless another surviving worker has done so. An error while saving
  /// is only a warning, because the run ends with `failure` anyway.
  void save_last_epoch(const std::exception& failure) {
    const std::uint32_t epoch = training().kept_epoch();
    // Do not save a model that was rejected, or that the workers failed to write together although none of them was
    // lost.
    const bool is_settled = run_.has_verdict && (!should_write_model(run_.verdict.status, run_.config.output) ||
                                                 !training().has_lost_touch());
    const ErrorReason reason = reason_of(failure);
    const bool is_unsound = reason == ErrorReason::kDiverged || reason == ErrorReason::kReplicasDiffer;
    try {
      if (!is_settled && !is_unsound && !training().has_ended(GroupEnd::Kind::kExpelled) && epoch > 0)
        return save_under_lock(epoch);
    } catch (const std::exception& error) {
      run_.log.warn(fmt::format("this worker could not save epoch {}: {}", epoch, error.what()));
    }
    run_.leaves("this worker will save nothing");
    if (epoch == 0) run_.log.info("this worker has no complete epoch to save");
  }

  void save_under_lock(std::uint32_t epoch) {
    const storage::ExtendedRetryScope patience;
    const Log& log = run_.log;
    const OutputConfig& output = run_.config.output;
    const auto turn = take_survivor_lock(run_.config);
    remove_stale_temporaries(output.model, log);
    const auto partial = partial_path(output.model);
    const bool is_published = (run_.has_verdict || training().has_ended(GroupEnd::Kind::kCutOff)) &&
                              identity_of_model(output_) != earlier_output_;
    // The run may continue without a worker that was cut off, so the survivor with the latest epoch wins.
    if (is_published || (identity_of_model(partial) != earlier_partial_ && is_model(partial) &&
                         load_manifest(partial).trained.epochs >= epoch)) {
      log.info("this run's model is already saved in " + (is_published ? output_ : partial).string());
      return;
    }
    run_.announce_saving();
    log.warn(fmt::format(
        "training cannot continue; this rank begins to write epoch {} and must finish within the launcher's --grace",
        epoch));
    if (!has_model_) salvage_model();
    spread_model().restore(run_.model);  // This frees what an attempt to conclude has added.
    spread_model().complete_alone(run_.budget(1));
    spread_model().restore(run_.model);
    run_.outcome.result.kept_epoch = epoch;
    if (finishing_alters_rows(run_)) load_items(run_.model);
    try {
      finish_model(run_, output.keep_seen, /*evaluates=*/false);
    } catch (const Error&) {  // Damaged interactions must not cost the factors.
      finish_model(run_, false, /*evaluates=*/false);
    }
    run_.model.trained.failed_run = training().mark();
    save_model(run_.model, partial);
    log.warn(fmt::format("training failed: epoch {}, the {} epoch, was saved to {}{}", epoch,
                         training().inputs().options.stop_after > 0 ? "best" : "last complete", partial.string(),
                         output.snapshots.empty() ? "" : "; use --resume to continue from the latest checkpoint"));
  }

  void salvage_model() {
    const Side side = training().home_side();
    Salvage salvage = training().salvage();
    if (salvage.remade_users > 0) {
      run_.log.info(
          fmt::format("recomputed the factors of {} {} that were lost or partly updated, from the {} factors and "
                      "the interactions",
                      salvage.remade_users, side_name(side), side == Side::kUsers ? "item" : "user"));
    }
    run_.data = current_data();
    run_.model = trained_model(salvage.result, run_.options, run_.data->train, run_.recorded_config);
  }

  RunSnapshots* checkpoints_ = nullptr;
  /// The model or version that the run writes if it finishes.
  std::filesystem::path output_ = ModelTarget(run_.config.output.model, run_.config.output.tag, true).reference();
  FileIdentity earlier_output_;
  FileIdentity earlier_partial_;
  double busy_cores_ = 0.0;  ///< The mean number of cores that this process used during training.
  std::optional<SpreadModel> spread_;
  // The next four members belong to the latest attempt to conclude.
  Roster roster_;
  std::optional<RankSteps> steps_;
  ShardPlan plan_;  ///< Says which worker writes which rows.
  bool has_new_first_ = false;
  std::vector<std::filesystem::path> staged_;  ///< The staging directories that were announced to the workers.
  WritingFacts written_;
  std::string advice_;
  bool has_begun_ = false;
  bool has_model_ = false;
  bool has_logged_location_ = false;
  /// Whether the model was written or rejected, and this worker has not failed while writing the report.
  bool has_final_outcome_ = false;
  bool has_reported_ = false;
};

}  // namespace

int train_as_worker(ProgramRun& run, const JobEnvironment& job) {
  if (run.config.emulation.pace > 0.0 && run.engine.backend().name() == "cuda") {
    throw Error(ErrorCode::kUnsupported,
                "emulation.pace requires compute.backend = \"cpu\", because a step on a GPU uses no CPU time",
                "emulation.pace");
  }
  run.config.compute.threads = run.engine.pool().size();
  if (!job.joins) run.cuts_short("stopped before the rendezvous was complete; nothing was saved");
  std::optional<WorkerDriver> worker;
  try {
    return worker.emplace(run, job).take_part();
  } catch (const Error& error) {
    if (!job.joins || error.code() != ErrorCode::kCancelled || (worker && worker->has_begun())) throw;
    // Exit with success, because only members of the job may determine the job's exit status after a stop.
    run.log.info("this worker was stopped before it joined the run");
    return 0;
  }
}

}  // namespace concerto
