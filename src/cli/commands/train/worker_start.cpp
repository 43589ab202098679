// Implements the startup of a worker: rendezvous, loading the data, and agreeing on the settings.
#include "cli/commands/train/worker_start.hpp"

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "base/codec/record.hpp"
#include "base/progress/activity.hpp"
#include "cli/commands/train/train_checks.hpp"
#include "cluster/exchange/critical_path.hpp"
#include "cluster/membership/connections.hpp"
#include "cluster/membership/stage_attempt.hpp"
#include "cluster/run/sizing/layout.hpp"
#include "cluster/run/too_few_workers.hpp"
#include "cluster/start/joint_trials.hpp"
#include "config/fit.hpp"
#include "io/storage/storage.hpp"
#include "load/fitted_settings.hpp"
#include "model/lineage.hpp"
#include "run/disk_space.hpp"

namespace concerto {

namespace {

/// Sets `replication.leases_between_epochs`. With leased placement at the fixed consistency level "strong", leases move
/// between epochs if the layout is partitioned, the solver solves whole rows, and no setting calls for asynchronous
/// training. Otherwise they move within epochs.
void choose_lease_timing(TrainingSetup& setup, const Dataset& train, Rank founders) {
  ReplicationConfig& replication = setup.config.replication;
  if (replication.placement != "leased" || replication.level != "strong" || replication.control != "fixed") return;
  const auto needs_asynchronous_node = [&](const std::string& key) {
    if (key == "replication.precision") return replication.precision != "int8";
    constexpr std::array kKeys{"items.", "users.", "sentinel.", "window_kib", "sample_seconds"};
    return std::ranges::any_of(kKeys,
                               [&](const char* name) { return key.starts_with(std::string("replication.") + name); });
  };
  if (replication.layout != "partitioned" && std::ranges::any_of(setup.config.named, needs_asynchronous_node)) return;
  TrainingSetup trial = setup;
  if (trial.config.model.loss == "auto") trial.config = with_loss(trial.config, "squared");
  trial.config.replication.leases_between_epochs = true;
  trial.resolve_defaults_from_data(train, Log());
  replication.leases_between_epochs =
      trial.options.traits().solves_rows &&
      job_layout(trial.config, trial.options, train.lengths(Side::kUsers), train.lengths(Side::kItems), founders, false)
          .is_partitioned;
}

/// Every worker gets the comparisons of model.auto, because any of them may have to write the report.
constexpr auto kChoicesCodec = make_codec<SelectionReport>([](auto& record, auto& report) {
  record(report.basis);
  record.each(report.choices, [&record](auto& choice) {
    record(choice.name, choice.score, choice.gain, choice.standard_error, choice.is_chosen);
  });
});

/// Gathers the facts of all workers and returns them. `require_alike` throws if they are incompatible.
std::vector<RankFacts> gather_matching_facts(const RankFacts& own, const data::Team& team) {
  std::vector<RankFacts> all;
  for (const std::string& facts : team.gather(facts_to_json(own))) all.push_back(parse_facts(facts));
  require_alike(all);
  return all;
}

}  // namespace

WorkerStart::WorkerStart(TrainRun& run, const JobEnvironment& job)
    : run_(run), job_(job), job_store_(job, run.config), refit_(run.for_refit(0)) {
  const Config& config = run.config;
  if (job.rank == 0 && !job.joins && !config.security.audit_log.empty()) {
    begin_audit_log(job_store_.store(), config.security.audit_log, job.job,
                    std::chrono::milliseconds(config.cluster.meet_limit_ms));
  }
  job_ = with_policy(job, job_store_.store(), config.cluster);
}

RankedTraining& WorkerStart::begin() {
  if (!job_.joins || replaces_loading_founder(job_store_.store(), job_, run_.config.cluster, run_.signals.token())) {
    join_group(facts_before_loading(), job_.joins);
    bool has_lost_touch = false;
    for (Roster now = group_->roster(); now.is_first_start(); now = group_->roster())
      attempt_stage(
          *group_, *assembly_, [&] { start_as_initial_worker(now); }, has_lost_touch);
  }
  if (job_.joins) join_training();
  // If training has not been set up here, the other workers can only have begun by evicting this one.
  if (!training_) require_membership(*group_, group_->roster());
  if (snapshots_) snapshots_->set_lineage(run_.lineage);
  begun_.set_value(training_.get());
  return *training_;
}

/// Returns the facts that workers compare before loading data. They omit the warm start, because it is not yet known
/// whether that model exists.
RankFacts WorkerStart::facts_before_loading() const {
  Config given = original_config_;
  given.model.warm_start.clear();
  return facts_of_worker(job_, job_store_, given, run_.engine);
}

RankFacts WorkerStart::facts_after_loading() const {
  RankFacts facts = facts_of_worker(job_, job_store_, run_.config, run_.engine);
  facts.data = data_->data.parts;
  return facts;
}

void WorkerStart::join_group(RankFacts facts, bool replaces_founder) {
  const auto refuse_rollback = [begun = begun_.get_future().share(), rank = job_.rank](const std::string& snapshot) {
    if (begun.wait_for(std::chrono::seconds(10)) == std::future_status::ready)
      return begun.get()->refuse_rollback(snapshot);
    return fmt::format("rank {} is still starting; try again", rank);
  };
  const auto least_workers = [](const std::string& note) { return parse_origin(note).least_workers; };
  group_ = std::make_shared<Group>(GroupSetup{job_, job_store_, run_.config, run_.console.log, std::move(facts),
                                              run_.signals.token(), refuse_rollback, least_workers, replaces_founder});
  assembly_ = std::make_shared<GroupConnector>(*group_);
  if (run_.config.security.plain_channel && group_->links(group_->roster()).collectives == "channel") {
    run_.console.log.warn(
        "security.plain_channel is set: traffic between workers is NOT encrypted, and workers are not authenticated");
  }
}

void WorkerStart::start_as_initial_worker(const Roster& roster) {
  require_membership(*group_, roster);
  run_.signals.cuts_short("stopped while loading data; nothing was saved");
  if (std::exchange(job_.joins, false)) {
    drop_missing_warm_start(run_.config, Log());
    run_.recorded_config.model.warm_start = run_.config.model.warm_start;
  }
  RankSteps steps(assembly_->communicator_for(roster), roster.formed, Purpose::kPreparation);
  training_.reset();
  snapshots_.reset();
  is_first_ = steps.rank() == 0;

  // Interrupts long steps as soon as the membership changes or a stop is requested.
  std::stop_source interruption;
  const std::stop_callback on_signal(run_.signals.token(), [&] { interruption.request_stop(); });
  const std::shared_ptr<void> subscription = group_->on_change([&] {
    if (group_->roster().formed > roster.formed || group_->end()) interruption.request_stop();
  });
  Rank least_workers = 1;
  try {
    steps.work_as_team([&](const data::Team& team) {
      load_job_datasets(team, interruption.get_token());
      enter_phase(JobPhase::kStarting);
      RankFacts loaded = facts_before_loading();
      loaded.data = data_->data.parts;
      gather_matching_facts(loaded, team);  // The next steps exchange arrays whose sizes depend on the data.
      run_.check_times(data_->data, team);
      agree_on_settings(steps, team, interruption.get_token());
      // The memory check assumed the layout that was chosen for the first GPU link speed, so keep that speed if the
      // membership changes.
      if (!memory_) gpu_link_ = gpu_link_speed(group_->links(roster), assembly_->communicator_for(roster).name());
      gpu_link_ = std::ranges::min(team.gather(gpu_link_));
      if (!memory_) prepare_initial_factors();
      compare_workers(team);
      if (!team.any(!warm_)) run_.check_held_out_sets(*warm_, data_->data, run_.engine.pool(), coordinator_log(), team);
      least_workers = team.max(memory_->least_workers);
    });
  } catch (const Error& error) {
    if (error.code() == ErrorCode::kCancelled && !run_.signals.token().stop_requested() &&
        interruption.stop_requested())
      throw Regroup();
    throw;
  }
  if (steps.ranks() < least_workers) return await_more_workers(*group_, roster, least_workers, run_.signals.token());
  if (is_first_) {
    record_final_settings(job_store_.store(), job_.rank, run_.config.cluster,
                          {shared_settings(run_.config, run_.options.is_warm), facts_after_loading(),
                           kChoicesCodec.encode_text(run_.choices)});
  }
  make_training();
  training_->found(roster);
}

void WorkerStart::join_training() {
  const std::optional<FinalRunSettings> settled =
      await_final_settings(job_store_.store(), run_.config.cluster, run_.signals.token());
  if (!settled) {
    if (!group_) join_group(facts_before_loading(), false);  // Throws an error that explains why joining fails.
    throw Error(ErrorCode::kIo, "the run did not begin to train, so this worker cannot join it");
  }
  {
    // Other workers may be waiting for this load, because this worker is already a member if training began just as it
    // joined.
    const AwaitedWork owed;
    run_.pin_events(StoredConfig(settled->settings));
    load_job_datasets({}, run_.signals.token());
    adopt_initial_settings(*settled);
    gpu_link_ = settled->founder.gpu_link;
    prepare_initial_factors(settled->was_relaxed && level_follows_layout(run_.config, run_.options));
  }
  require_like_founder(settled->facts, job_.rank, facts_after_loading());
  if (!group_) {
    join_group(facts_after_loading(), false);
    for (const JobData* data : {data_.get(), refit_data_.get()})
      subscribe_to_membership(data != nullptr ? data->directory.parts : nullptr);
  }
  make_training();
  training_->join();
  if (const std::optional<std::uint64_t> digest = settled->founder.replaced_digest) {
    run_.lineage = Lineage::derived_from(nullptr);
    run_.lineage->record_digest(run_.config.output.model, *digest);
  }
}

WorkerLinks WorkerStart::links() const {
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

void WorkerStart::subscribe_to_membership(const std::shared_ptr<PartService>& parts) {
  if (!parts || !group_) return;
  const auto tell = [parts, group = group_.get()] { parts->update_peers(group->roster()); };
  subscriptions_.push_back(group_->on_change(tell));
  tell();
}

/// Loads the data together with `team`. A worker that already has its data keeps it, but still helps the others to load
/// theirs.
void WorkerStart::load_job_datasets(const data::Team& team, const std::stop_token& stop) {
  Config given = original_config_;
  if (!given.data.event_store.empty()) {
    // All workers read the event store up to the earliest of their positions. That is the position of any worker that
    // has already loaded its data or is resuming a run.
    const EventPosition position = team.min(run_.config.data.event_position);
    given.data.event_position = run_.config.data.event_position = run_.source.events.begin()->second.position =
        position;
  }
  const auto load_into = [&](std::unique_ptr<JobData>& data, const ReadingRules& rules, const Log& log) {
    if (!team.any(data == nullptr)) return;
    JobData loaded = load_job_data({given, rules, run_.budget(workers_sharing_memory()), team, log, stop, links()},
                                   run_.engine.pool());
    subscribe_to_membership(loaded.directory.parts);
    if (!data) {
      data = std::make_unique<JobData>(std::move(loaded));
    } else {
      kept_for_others_.push_back(std::move(loaded.directory));
    }
  };
  const bool had_data = data_ != nullptr;
  load_into(data_, run_.rules, run_.console.log);
  if (!had_data) run_.prepare_data(data_->data, run_.engine, coordinator_log());
  // The data of a refit is loaded now, while all workers can share the work.
  if (original_config_.solver.refit) load_into(refit_data_, refit_.rules, Log());
  load_seconds_ = run_.elapsed_seconds();
}

/// Gives all workers the same settings. One worker inspects the checkpoints, and then sends its settings and the
/// choices of `model.auto` to the others. After a membership change, a worker that already has the result passes it on.
void WorkerStart::agree_on_settings(RankSteps& steps, const data::Team& team, const std::stop_token& stop) {
  const std::vector<int> are_settled = team.gather(is_settled_ ? 1 : 0);
  const auto leader = static_cast<std::size_t>(std::ranges::max_element(are_settled) - are_settled.begin());
  const bool must_settle = team.index() == leader && !is_settled_;
  if (must_settle) inspect_checkpoints();
  if (team.any(must_settle && run_.is_choice_open)) choose_model_jointly(steps, team, stop);
  if (must_settle) resolve_settings(job_.world_size, run_.console.log);
  data::Message decision;
  if (team.index() == leader) {
    append_fields(decision, shared_settings(run_.config, run_.options.is_warm), run_.resumes,
                  run_.spared_checkpoint.has_value(), run_.spared_checkpoint.value_or(""),
                  kChoicesCodec.encode_text(run_.choices));
  }
  decision = team.gather(decision)[leader];
  if (is_settled_) return;
  const bool follows = run_.resumes || run_.is_choice_open;
  std::string settings;
  bool spares = false;
  std::string spared;
  std::string choices;
  RecordDecoder(decision).read_trusted(settings, run_.resumes, spares, spared, choices);
  run_.choices = kChoicesCodec.decode_or_throw(choices, "choices of model.auto");
  if (spares) run_.spared_checkpoint = spared;
  if (follows) run_.continue_from(StoredConfig(settings));
  resolve_settings(job_.world_size, Log());
}

void WorkerStart::inspect_checkpoints() {
  const LoadedData& data = data_->data;
  // Call this first, because it affects the default settings that a checkpoint's settings are compared with.
  choose_lease_timing(run_, data.train, job_.world_size);
  if (run_.resumes_automatically) {
    prepare_auto_resume(run_, data.train, data.validation);
    // `began_warm` has a value once `continue_from` has been called. The initial rank 0 calls it before the rendezvous.
  } else if (run_.resumes && !run_.began_warm) {
    run_.continue_from(settings_of_checkpoint(run_.config.output.snapshots));
  }
}

/// Makes the choices of `model.auto` with all workers. The workers may differ in which keys they set explicitly, so all
/// of them use the coordinator's keys. Only the coordinator keeps the result.
void WorkerStart::choose_model_jointly(RankSteps& steps, const data::Team& team, const std::stop_token& stop) {
  TrainingSetup trial = static_cast<const TrainingSetup&>(run_);
  Config& config = trial.config;
  const auto fields = [&config](auto& record) {
    for (auto* keys : {&config.named, &config.unnamed}) record.each(*keys, [&record](auto& key) { record(key); });
    record(config.model.warm_start, config.replication.leases_between_epochs);
  };
  RecordEncoder own;
  fields(own);
  const std::string of_first = team.gather(own.text()).front();
  RecordDecoder first(of_first);
  config.named = config.unnamed = {};
  fields(first);
  const auto train = [&](const Dataset& sample, const TrainOptions& options, const std::optional<WarmStart>& start) {
    return train_jointly(steps, team, run_.engine.backend(), stop, sample, options, start);
  };
  trial.is_choice_open = true;
  trial.choose_auto_settings(data_->data, run_.engine, coordinator_log(), stop,
                             {team, train, workers_sharing_memory()});
  if (is_first_) static_cast<TrainingSetup&>(run_) = std::move(trial);
}

/// Adopts the settings of the initial workers. The model in `model.warm_start` may have been replaced, created or
/// removed since they read it. A joining worker therefore gets its factors from the other workers, and takes the
/// settings that depend on that model from `settled`.
void WorkerStart::adopt_initial_settings(const FinalRunSettings& settled) {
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
  resolve_settings(settled.founders, Log());
  if (was_warm) run_.recorded_config.model.warm_start = config.model.warm_start = start;
}

void WorkerStart::resolve_settings(Rank founders, const Log& log) {
  choose_lease_timing(run_, data_->data.train, founders);
  run_.resolve_defaults_from_data(data_->data.train, log);
  is_settled_ = true;
}

void WorkerStart::prepare_initial_factors(bool is_replicated) {
  const LoadedData& data = data_->data;
  const Log& log = run_.console.log;
  refit_ = run_.for_refit(run_.options.epochs);
  if (refit_data_) refit_.prepare_data(refit_data_->data, run_.engine, Log());
  const Config config = is_replicated ? with_replicated_layout(run_.config) : run_.config;
  memory_ = std::make_unique<MemoryCheckResult>(require_rank_memory(config, run_.options,
                                                                    refit_data_ ? refit_data_->data : data, run_.engine,
                                                                    job_, workers_sharing_memory(), gpu_link_));
  // A remote model needs no check of disk space, because the workers upload its large files directly.
  if (is_first_ && !storage::is_remote(run_.config.output.model))
    require_disk_space(predict_model_size(data.train, run_.options, run_.config),
                       disk_of_model(run_.config.output.model), log);
  if (!job_.joins) warm_ = run_.load_warm_start_tables(data, is_first_ ? &log : nullptr);
  try {
    if (refit_data_) refit_warm_ = refit_.load_warm_start_tables(refit_data_->data, nullptr);
  } catch (const Error& error) {
    // The warm-start model may have been removed or replaced since the job began. A joining worker must not end the job
    // for that.
    if (!job_.joins) throw;
    log.warn(fmt::format("this worker will begin the refit from random factors: {}", error.what()));
  }
  warm_start_ = to_warm_start(warm_);
  refit_start_ = to_warm_start(refit_warm_);
}

void WorkerStart::compare_workers(const data::Team& team) {
  const RankFacts own = facts_after_loading();
  const std::vector<RankFacts> all = gather_matching_facts(own, team);
  has_left_gpu_ = team.any(own.place.uses_gpu != group_->setup().facts.place.uses_gpu);
  if (!has_left_gpu_) return;
  gpu_link_ = 0.0;
  std::multimap<Rank, RankFacts> workers;
  for (const Rank rank : team.gather(job_.rank)) workers.emplace(rank, all[workers.size()]);
  if (const std::string warning = compare_backends(workers, run_.config.compute.deterministic); !warning.empty())
    coordinator_log().warn(warning);
}

void WorkerStart::make_training() {
  const Config& config = run_.config;
  group_->apply_final_config();
  if (!config.output.snapshots.empty()) {
    snapshots_ =
        std::make_unique<RunSnapshots>(config, run_.options, data_->data.train, run_.resumes, run_.engine.pool(),
                                       run_.console.log, job_.rank, std::bind_front(&JobStore::audit, &job_store_));
    snapshots_->replace_earlier_run(run_.spared_checkpoint);
  }
  WorkerInputs inputs{config,        data_->data,   run_.options,  warm_start_,       snapshots_.get(),
                      load_seconds_, memory_.get(), has_left_gpu_, !run_.page.empty()};
  inputs.gpu_link = gpu_link_;
  if (run_.lineage) inputs.replaced_digest = run_.lineage->digest_at(config.output.model);
  if (refit_data_) {
    inputs.refit = &refit_inputs_.emplace(
        WorkerInputs{config, refit_data_->data, refit_.options, refit_start_, nullptr, load_seconds_, memory_.get()});
  }
  training_ = std::make_unique<RankedTraining>(group_, assembly_, inputs, run_.engine.backend());
}

}  // namespace concerto
