// Training as one rank of a job: the store, the meeting of ranks, the communicator, and the driver put together.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/comm/communicator.hpp"
#include "concerto/comm/job_environment.hpp"
#include "concerto/comm/store.hpp"
#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"
#include "concerto/node/failure_judge.hpp"
#include "concerto/train/sharded.hpp"

#include "runtime/cluster/connections.hpp"
#include "runtime/cluster/job_store.hpp"
#include "runtime/metrics/replication_facts.hpp"
#include "runtime/model_writing.hpp"
#include "runtime/rank_steps.hpp"
#include "runtime/step_watch.hpp"
#include "setup/training_data.hpp"

namespace concerto {

class RunSnapshots;

/// The arguments of train() on this rank.
struct RankedInputs {
  const Config& config;
  const SharedData& data;
  const TrainOptions& options;
  const std::optional<WarmStart>& warm_start;
  RunSnapshots* snapshots = nullptr;  ///< not yet begun; nullptr: none are taken
};

/// A rank's part of a run. Every rank calls the same members in the same order; each returns when all ranks have done
/// theirs, or throws Error{kIo} naming the rank to blame.
class RankedTraining {
 public:
  /// Loads this rank's rows, meets the others and connects. The errors of ShardedTrainer, which the others are told of,
  /// of meet() (rendezvous.hpp) and of RunSnapshots. What is given outlives this.
  RankedTraining(const JobEnvironment& job, const JobStore& meeting_place, const RankedInputs& inputs, Backend& backend,
                 const Log& log);

  /// What reading this rank's rows, and making what trains on them, took.
  [[nodiscard]] double load_seconds() const noexcept { return load_seconds_; }

  /// Runs this rank's part to the end; the result is the same on all ranks. Error{kUnsupported} for what several ranks
  /// do not do.
  [[nodiscard]] TrainResult train(const TrainObserver& observer, const std::stop_token& stop, ReplicationFacts& facts);

  /// All ranks write the model, each its own rows (model_writing.hpp).
  WritingFacts write_model(const Model& model, const ModelTarget& target);

  /// For whatever takes time after training: the others hear from this rank meanwhile. `work` is done even if one is
  /// lost.
  void work_together(const std::function<void()>& work) { publishing_->work_together(work); }
  /// Is this so on any rank?
  [[nodiscard]] bool is_any(bool mine);
  /// Rank 0 does `decide` while the others wait; all get what it returns.
  [[nodiscard]] std::uint8_t decision_of_first(const std::function<std::uint8_t()>& decide);
  /// All get what rank 0 gives.
  [[nodiscard]] std::string word_of_first(const std::string& mine);
  /// Of all training entries (PairSample), the same on all ranks.
  [[nodiscard]] PairSample sample_pairs(ThreadPool& pool);

  /// The popularity baseline on the test part, the same on all ranks; nothing where there is none.
  [[nodiscard]] std::optional<MetricValues> popularity();

  // After any of the above has thrown; each rank by itself.
  /// Has an exchange failed, rather than some rank's own work?
  [[nodiscard]] bool has_lost_touch() const { return connections_->communicator().failure().has_value(); }
  /// Ends all exchanges, so that nobody waits for this rank.
  void leave() { connections_->communicator().abort("the run has failed"); }
  /// The same on all ranks: made of their machines and processes.
  [[nodiscard]] const std::string& mark() const noexcept { return mark_; }
  /// As of ShardedTrainer, where train() has thrown.
  [[nodiscard]] std::uint32_t kept_epoch() const noexcept { return trainer_->kept_epoch(); }
  [[nodiscard]] Salvage salvage();

 private:
  [[nodiscard]] TrainResult train_watched(const StepWatch& watch, const TrainObserver& observer,
                                          const std::stop_token& stop, ReplicationFacts& facts);
  [[nodiscard]] JudgeOptions judge_options() const;
  /// Every rank's, gathered.
  [[nodiscard]] PacingFacts pacing_of_all(const Pace& pace);

  const JobEnvironment& job_;
  Store& store_;
  RankedInputs inputs_;
  const Log& log_;
  ShardedOptions sharding_;
  double load_seconds_ = 0.0;
  const JobStore& meeting_place_;
  Backend& backend_;
  RankLinks links_;
  std::vector<Incarnation> incarnations_;  ///< by rank
  std::unique_ptr<ShardedTrainer> trainer_;
  std::optional<RankConnections> connections_;
  std::optional<RankSteps> publishing_;   ///< once connected
  std::optional<TrainingState> resumed_;  ///< until training begins
  std::string mark_;
  std::optional<TrainResult> result_;  ///< between the end of training and that of train()
  std::jthread end_watch_;
};

}  // namespace concerto
