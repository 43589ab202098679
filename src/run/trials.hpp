// Trains and scores trial models, for model.auto and for the search of `concerto tune`.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <vector>

#include "load/training_data.hpp"
#include "machine/engine.hpp"
#include "recommend/adjust/dated_rows.hpp"

namespace concerto {

/// Checks the memory and trains on all workers together. Unless the job replicates its factors, the result and the
/// tables of a warm start are partial, and each row is on one worker.
using TrainTrial = std::function<TrainResult(Config, const Dataset&, const TrainingFeatures&, const TrainOptions&,
                                             std::optional<WarmStart>)>;

struct TrialScore {
  double value = 0.0;
  std::vector<double> by_user{};             ///< Empty unless the metric keeps the values of its users.
  std::optional<double> without_features{};  ///< Set only with `TrialRunner::has_only_cold_pairs`.
};

/// Returns whether training with these options can continue from the factors of another trial. SGD and annealed losses
/// cannot, because their learning rates depend on the epoch.
[[nodiscard]] bool can_continue_trials(const TrainOptions& options);

/// The workers of a team call the methods together. Each has all of `data`, but scores only its own users.
/// Both methods throw Error{kCancelled} after a stop request.
struct TrialRunner {
  const Dataset& data;
  DatedRows trained;   ///< The interactions of this worker's users in `data`.
  HeldOut validation;  ///< It has the same users as `trained`.
  Metric metric;
  Engine& engine;
  std::stop_token stop;
  /// Whether few of the users are scored, so that only their factors are read and adjusted.
  bool scores_few_users = false;
  /// Whether every validation pair has a cold user or item. The score is then that of the largest part from
  /// `evaluate_parts`. Otherwise warm and cold items are ranked together.
  bool has_only_cold_pairs = false;
  std::span<const VisitEntry> visits{};  ///< New users, who are folded in and scored with the others.
  TrainTrial train_together{};           ///< If it is empty, each worker trains alone.

  /// Returns a model without cold rows and adjustments. Training begins at the factors of `start`, unless that is null.
  [[nodiscard]] std::shared_ptr<const Model> train(const Config& config, TrainOptions options,
                                                   const TrainingFeatures& features, const Model* start) const;
  /// Scores a result of `train`, after adding the cold rows of `features` and the adjustments of `config` to a copy.
  [[nodiscard]] TrialScore score(const Model& base, const Config& config, const TrainingFeatures& features) const;

 private:
  [[nodiscard]] TrialScore measure(const Model& model, const HeldOut& held_out, const CompressedRows& seen,
                                   bool clips) const;
};

}  // namespace concerto
