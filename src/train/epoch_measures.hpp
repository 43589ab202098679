// Measures an epoch: its loss and metrics, requests to stop, and whether the factors are finite and their replicas
// equal. Each worker measures its share, all shares are sent in one exchange, and every worker adds them up in the same
// order. A single process has the only share.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "data/dataset.hpp"
#include "train/epoch_sums.hpp"
#include "train/state.hpp"
#include "train/training_run.hpp"
#include "train/training_strategy.hpp"

namespace concerto {

/// What to measure in an epoch. It must be the same on all workers.
struct MeasurePlan {
  bool has_loss = false;
  bool has_digests = false;
  std::vector<Metric> test;
  RowIndex test_one_in = 1;  ///< The ranking metrics of the test set sample one in this many users.
  std::vector<Metric> validation;
};

[[nodiscard]] bool ranks_items(const TrainOptions& options);
[[nodiscard]] bool is_evaluated_epoch(const TrainOptions& options, std::uint32_t epoch);
/// Returns the plan for an epoch's loss and metrics, with `test_one_in` left at 1.
[[nodiscard]] MeasurePlan plan_measures(const TrainOptions& options, bool is_evaluated, bool has_test,
                                        bool has_validation);
/// Returns `MeasurePlan::test_one_in` for the evaluations before the last epoch.
[[nodiscard]] RowIndex sampled_one_in(const TrainOptions& options, const HeldOutFacts& test);
/// Returns `Scorer::item_order`, which is empty if there is no ranking metric.
[[nodiscard]] std::span<const RowIndex> order_of_ties(const TrainOptions& options, const Dataset& data);

class EpochMeasures {
 public:
  explicit EpochMeasures(TrainingRun& run);

  /// Computes this worker's share. `stop` says that this worker has been asked to stop.
  void measure(TrainingStrategy& strategy, MeasurePlan plan, bool stop, StateWish wish = {}, bool adjourn = false);
  [[nodiscard]] Exchange exchange() { return {sums_, blocks()}; }

  // The following functions are called after the exchange.
  /// Throws Error{kCorrupt}, naming the matrix, the rows and the workers, if replicas differ.
  void compare_digests(std::uint32_t epoch) const;
  /// These three return nullopt if the plan did not include the value.
  [[nodiscard]] std::optional<double> loss();
  [[nodiscard]] std::optional<MetricValues> test() const;
  [[nodiscard]] std::optional<MetricValues> validation() const;
  [[nodiscard]] bool does_anyone_stop() const;
  [[nodiscard]] bool does_anyone_adjourn() const;
  [[nodiscard]] bool is_state_wanted() const;
  /// Returns true if the rows of all workers are finite.
  [[nodiscard]] bool is_finite() const;
  /// Returns the time that this worker spent on computing the loss.
  [[nodiscard]] double loss_seconds() const noexcept { return loss_seconds_; }

 private:
  [[nodiscard]] MetricSums measure_metrics(MeasuredPart& part, const std::vector<Metric>& metrics, RowIndex one_in);
  void measure_loss();
  [[nodiscard]] bool can_use_swept_loss();
  void add_priors_to_loss();
  void measure_loss_on_device();
  /// Returns the rows of each partial sum that this worker contributes to the loss.
  [[nodiscard]] std::vector<RowRange> summed_rows(const TrainedTable& table, std::span<const RowRange> own) const;
  void put_sum(std::size_t first, const TrainedTable& table, RowRange rows, double sum);
  void put_scores(std::span<const float> user_gram, std::span<const float> item_gram);
  [[nodiscard]] double entry_loss(RowRange rows, const Buffer& columns);
  [[nodiscard]] RowIndex rows_of_sum(const TableShards& shards) const noexcept;
  [[nodiscard]] std::size_t sums_of(const TableShards& shards) const noexcept;
  [[nodiscard]] double squared_scores();
  void write_digests(std::size_t at);
  [[nodiscard]] std::vector<TrainedTable*> compared() const;
  [[nodiscard]] bool does_any_say(std::uint64_t flag) const;
  [[nodiscard]] MetricValues added_up(const MeasuredPart& part, const std::vector<Metric>& metrics,
                                      std::size_t at) const;
  [[nodiscard]] std::vector<GatherBlock> blocks() const;

  TrainingRun& run_;
  std::span<const RowIndex> item_order_;  ///< Breaks ties in rankings.
  TrainingStrategy* strategy_ = nullptr;
  MeasurePlan plan_;
  SumsLayout layout_;
  std::vector<std::byte> sums_;
  double loss_seconds_ = 0.0;
  bool is_swept_ = false;      ///< Whether the loss of this worker's users comes from their sweep.
  double gram_product_ = 0.0;  ///< What a GPU has measured for squared_scores(), together with the rest of the loss.
};

}  // namespace concerto
