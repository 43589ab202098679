// Finishes a distributed run: the workers evaluate the model, decide whether to publish it, and write it and the
// report. If a worker is lost meanwhile, the survivors start over and skip the steps that are already done.
#pragma once

#include <ctime>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "cli/commands/train/save_on_failure.hpp"
#include "cli/commands/train/train_run.hpp"
#include "cli/output/report.hpp"
#include "cluster/run/model_writing.hpp"
#include "cluster/run/ranked_training.hpp"
#include "run/publication.hpp"

namespace concerto {

/// The coordinator's decision on publishing a run's model. It is sent to all workers before anything is written.
/// Otherwise a new coordinator would decide again, and might compare the model with its own published copy.
struct ModelVerdict {
  Publication publication;
  std::optional<MetricValues> test;  ///< The test metrics that the decision was based on.
  /// The coordinator's copy of the model's provenance, so that all workers record the same time.
  std::string provenance;
};

class DistributedPublisher {
 public:
  /// All arguments must outlive this object.
  DistributedPublisher(TrainRun& run, const JobEnvironment& job, RankedTraining& training);

  /// Evaluates and writes the model together with the other workers, and returns the run's exit status. This is the
  /// callback `RankedTraining::Publish`, so it is called again after a worker is lost.
  [[nodiscard]] int publish(const Roster& roster, Communicator& communicator);
  /// Returns true if the model was written or rejected, and this worker has not failed while writing the report.
  [[nodiscard]] bool has_final_outcome() const noexcept { return is_settled_; }
  /// Returns this worker's exit status. The coordinator first writes the report if it has not yet, and prints the
  /// summary. Call this after `publish`. It involves no collectives.
  [[nodiscard]] int finish();
  /// Moves out the model and the publishing decision, as far as they exist. Call this instead of `finish` if the run
  /// has failed.
  [[nodiscard]] WorkerResults take_results();

 private:
  void build_and_evaluate_model(const Roster& roster, Communicator& communicator, RankSteps& steps);
  void fence_predecessor();
  void finalize_and_judge(const data::Team& team, const ModelWriteHooks& writing);
  [[nodiscard]] const LoadedData& data() const { return training_.inputs().data; }
  [[nodiscard]] Model& final_model() { return adjusted_model_ ? *adjusted_model_ : model_; }
  [[nodiscard]] ModelWriteHooks make_writing_callbacks(const Roster& roster, Communicator& communicator,
                                                       RankSteps& steps);
  void store_model(const Roster& roster, const ModelWriteHooks& writing, RankSteps& steps);
  void log_model_location(const std::string& word, const std::string& writers, bool is_displaced);
  void finish_snapshots(const Roster& roster, RankSteps& steps);
  void write_report();
  [[nodiscard]] std::string find_wait_advice() const;

  TrainRun& run_;
  const JobEnvironment& job_;
  RankedTraining& training_;
  RunSnapshots* snapshots_;
  TrainReport report_;
  Model model_;
  TrainingOutcome outcome_;
  /// A copy of `model_` that becomes the final model, if finalizing may change the factors or gather the items. It is
  /// rebuilt after a worker is lost, because this worker may then own other users.
  std::optional<Model> adjusted_model_;
  WritingFacts written_;
  std::vector<RowRange> held_rows_;  ///< The rows of the partitioned matrix that this worker holds, if any.
  ShardPlan plan_;                   ///< Says which worker writes which rows.
  ModelVerdict verdict_;
  std::vector<std::filesystem::path> staged_;  ///< The staging directories that were announced to the workers.
  double began_ = training_.seconds();
  std::clock_t clock_at_start_ = std::clock();
  std::optional<double> busy_cores_;  ///< The mean number of cores that this process used during training.
  std::string advice_;
  bool is_first_ = false;
  bool has_model_ = false;
  bool has_verdict_ = false;
  bool has_logged_location_ = false;
  bool is_settled_ = false;
  bool has_reported_ = false;
};

}  // namespace concerto
