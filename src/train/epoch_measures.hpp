// What is measured of an epoch: the loss, metrics, requests to stop, whether factors are finite and all copies equal.
// Each rank measures its share, all of it goes in one exchange, and everybody adds the shares up alike. One process has
// the only share.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "concerto/data/dataset.hpp"
#include "concerto/train/state.hpp"

#include "train/epoch_sums.hpp"
#include "train/training_run.hpp"

namespace concerto {

/// What an epoch measures: the same on all ranks.
struct MeasurePlan {
  bool has_loss = false;
  bool has_digests = false;
  std::vector<Metric> test;
  RowIndex test_one_in = 1;  ///< rankings of the test part look at one user in so many
  std::vector<Metric> validation;
};

[[nodiscard]] bool is_evaluated_epoch(const TrainOptions& options, std::uint32_t epoch);
/// Loss and metrics of an epoch, of all users.
[[nodiscard]] MeasurePlan plan_measures(const TrainOptions& options, bool is_evaluated, bool has_test,
                                        bool has_validation);
/// Of the test part's users, one in how many is ranked for between epochs.
[[nodiscard]] RowIndex sampled_one_in(const TrainOptions& options, const HeldOutFacts& test);
/// Scorer::item_order; empty where nothing is ranked.
[[nodiscard]] std::span<const RowIndex> order_of_ties(const TrainOptions& options, const Dataset& data);

class EpochMeasures {
 public:
  explicit EpochMeasures(TrainingRun& run);

  /// Fills in this rank's share; `stop`: it has been asked to stop.
  void measure(MeasurePlan plan, bool stop, StateWish wish = {}, bool adjourn = false);
  [[nodiscard]] Exchange exchange() { return {sums_, blocks()}; }

  // After the exchange.
  /// Error naming table, rows and ranks where copies differ.
  void compare_digests(std::uint32_t epoch) const;
  /// What the plan has; nothing for what it has not.
  [[nodiscard]] std::optional<double> loss();
  [[nodiscard]] std::optional<MetricValues> test() const;
  [[nodiscard]] std::optional<MetricValues> validation() const;
  [[nodiscard]] bool does_anyone_stop() const;
  [[nodiscard]] bool does_anyone_adjourn() const;
  [[nodiscard]] bool is_state_wanted() const;
  /// All rows of all ranks.
  [[nodiscard]] bool is_finite() const;
  /// What the loss has taken here.
  [[nodiscard]] double loss_seconds() const noexcept { return loss_seconds_; }

 private:
  [[nodiscard]] MetricSums measure_metrics(MeasuredPart& part, const std::vector<Metric>& metrics, RowIndex one_in);
  void measure_loss();
  [[nodiscard]] bool can_use_swept_loss();
  void add_priors_to_loss();
  void measure_loss_on_device();
  /// The own rows of each of the sums that this worker adds to the loss.
  [[nodiscard]] std::vector<RowRange> summed_rows(const TrainedTable& table) const;
  [[nodiscard]] double entry_loss(RowRange users);
  [[nodiscard]] bool are_own_finite() const noexcept { return run_.users.is_finite && run_.items.is_finite; }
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
  std::span<const RowIndex> item_order_;  ///< breaks ties in rankings
  MeasurePlan plan_;
  SumsLayout layout_;
  std::vector<std::byte> sums_;
  double loss_seconds_ = 0.0;
  bool is_swept_ = false;  ///< whether the loss of own users comes from their sweep
  // What a GPU has measured for squared_scores(), together with the rest of the loss.
  std::vector<float> items_gram_;
  double gram_product_ = 0.0;
};

}  // namespace concerto
