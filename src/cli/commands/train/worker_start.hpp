// Starts a worker, from its command line up to its first epoch.
//
// The initial workers first complete the rendezvous. They then load the data, determine the hyperparameters and divide
// the data among themselves, all under one membership view. If a worker is lost or replaced meanwhile, they start over
// and skip the steps that all of them have completed. A worker that joins a running job loads its data first, so that
// it does not hold up the others.
#pragma once

#include <future>
#include <memory>
#include <optional>

#include "cli/commands/train/train_run.hpp"
#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/run/ranked_training.hpp"
#include "cluster/run/sizing/rank_memory.hpp"
#include "cluster/start/job_data.hpp"
#include "cluster/start/settled_run.hpp"

namespace concerto {

class WorkerStart {
 public:
  /// Connects to the job's store. `run` must outlive this object.
  WorkerStart(TrainRun& run, const JobEnvironment& job);

  /// Performs the startup, and returns a training that is ready to run. The training lives as long as this object.
  [[nodiscard]] RankedTraining& begin();
  /// Returns the job's environment. If this worker replaced another before the first epoch, the environment describes
  /// it as an initial worker, not a joining one.
  [[nodiscard]] const JobEnvironment& job() const noexcept { return job_; }

 private:
  void join_group(RankFacts facts, bool replaces_founder);
  void start_as_initial_worker(const Roster& roster);
  void join_training();

  void load_job_datasets(const data::Team& team, const std::stop_token& stop);
  void agree_on_settings(RankSteps& steps, const data::Team& team, const std::stop_token& stop);
  void inspect_checkpoints();
  void choose_model_jointly(RankSteps& steps, const data::Team& team, const std::stop_token& stop);
  void adopt_initial_settings(const FinalRunSettings& settled);
  void resolve_settings(Rank founders, const Log& log);
  /// Checks memory and disk space, and loads the warm-start factors. If `is_replicated`, memory is checked for the
  /// replicated layout, regardless of the layout that the job began with.
  void prepare_initial_factors(bool is_replicated = false);
  void compare_workers(const data::Team& team);
  void make_training();

  /// Subscribes `parts` to membership changes. Does nothing if `parts` is null or this worker has not joined the group
  /// yet.
  void subscribe_to_membership(const std::shared_ptr<PartService>& parts);

  [[nodiscard]] WorkerLinks links() const;
  [[nodiscard]] RankFacts facts_before_loading() const;
  [[nodiscard]] RankFacts facts_after_loading() const;
  /// Returns the number of workers that share this machine's free memory. A joining worker counts only itself, because
  /// running workers have already allocated theirs.
  [[nodiscard]] unsigned workers_sharing_memory() const noexcept { return job_.joins ? 1 : job_.local_size; }
  [[nodiscard]] Log coordinator_log() const { return is_first_ ? run_.console.log : Log(); }

  TrainRun& run_;  // NOLINT(*-ref-data-members): the object is never assigned
  JobEnvironment job_;
  JobStore job_store_;
  bool is_first_ = false;
  bool is_settled_ = false;
  bool has_left_gpu_ = false;
  double gpu_link_ = 0.0;
  double load_seconds_ = 0.0;
  std::unique_ptr<JobData> data_;
  std::unique_ptr<JobData> refit_data_;
  /// Data directories that this worker helped to prepare for other workers after it had loaded its own data.
  std::vector<JobDirectory> kept_for_others_;
  TrainingSetup refit_;
  Config original_config_ = run_.recorded_config;  ///< The configuration before any setting was derived from the data.
  std::unique_ptr<MemoryCheckResult> memory_;
  std::optional<WarmStartFactors> warm_;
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

}  // namespace concerto
