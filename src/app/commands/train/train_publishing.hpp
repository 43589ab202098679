// The end of a run of ranks: its model is judged and written, then its report. After a loss the survivors begin anew,
// and find out how far they had come.
#pragma once

#include <ctime>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "app/commands/train/train_keeping.hpp"
#include "app/commands/train/train_run.hpp"
#include "app/commands/train/train_verdict.hpp"
#include "app/output/report.hpp"
#include "cluster/run/model_writing.hpp"
#include "cluster/run/ranked_training.hpp"

namespace concerto {

class RankPublisher {
 public:
  /// What is referred to outlives this.
  RankPublisher(TrainRun& run, const JobEnvironment& job, RankedTraining& training);

  /// RankedTraining::Publish.
  [[nodiscard]] int publish(const Roster& roster, Communicator& communicator);
  /// Has the model its place, or is it to have none, and has this rank not failed at the report?
  [[nodiscard]] bool is_settled() const noexcept { return is_settled_; }
  /// Then, alone: the first member writes the report if it has not, and the summary. Returns this rank's exit status.
  [[nodiscard]] int finish();
  /// Instead, where the run cannot go on.
  [[nodiscard]] RankAchievement take_achievement();

 private:
  void measure(const Roster& roster, Communicator& communicator, RankSteps& steps);
  void fence_predecessor();
  void finish_together(const data::Team& team, const ModelWriting& writing);
  [[nodiscard]] const LoadedData& data() const { return training_.inputs().data; }
  [[nodiscard]] Model& finished() { return changed_ ? *changed_ : model_; }
  [[nodiscard]] ModelWriting model_writing(const Roster& roster, Communicator& communicator, RankSteps& steps);
  void place_model(const Roster& roster, const ModelWriting& writing, RankSteps& steps);
  void tell(const std::string& word, const std::string& writers, bool is_displaced);
  void finish_snapshots(const Roster& roster, RankSteps& steps);
  void write_report();
  [[nodiscard]] std::string find_advice() const;

  TrainRun& run_;
  const JobEnvironment& job_;
  RankedTraining& training_;
  RunSnapshots* snapshots_;
  TrainReport report_;
  Model model_;
  TrainingOutcome outcome_;
  /// The finished model, if its factors are not those of `model_`. After a loss, it is made again with other users.
  std::optional<Model> changed_;
  WritingFacts written_;
  std::vector<RowRange> held_rows_;  ///< if they are partitioned
  ShardPlan plan_;                   ///< who writes which rows
  ModelVerdict verdict_;
  std::vector<std::filesystem::path> staged_;  ///< temporary directories that the members were told of
  double began_ = training_.seconds();
  std::clock_t clock_at_start_ = std::clock();
  std::optional<double> busy_cores_;  ///< The mean number of cores that this process used during training.
  std::string advice_;
  bool is_first_ = false;
  bool has_model_ = false;
  bool has_verdict_ = false;
  bool has_told_ = false;
  bool is_settled_ = false;
  bool has_reported_ = false;
};

}  // namespace concerto
