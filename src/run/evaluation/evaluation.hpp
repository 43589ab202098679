// Evaluates a finished model and its baselines on a test set, and checks for leakage and mismatched data.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "concerto/model/model.hpp"

#include "data/own_users.hpp"
#include "load/overlaps.hpp"
#include "machine/engine.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto {

struct Baselines {
  std::optional<MetricValues> popularity;
  std::optional<MetricValues> item_to_item;
  std::optional<MetricValues> recent_popularity;
  std::optional<MetricValues> other_lists;
  std::optional<MetricValues> own_most_frequent;
};

struct EvaluationResult {
  MetricValues values;
  Baselines baselines;
  std::vector<PartMetrics> parts;  ///< Empty unless the test set has new users, cold users or cold items.
};

/// The inputs of an evaluation. All matrices use the model's row numbers.
struct EvaluationTask {
  const HeldOut& test;
  std::string test_name;  ///< The name of the test set in messages.
  /// The training set, which rankings exclude and the baselines learn from. Without it, there are no baselines, and
  /// rankings exclude only `excluded`.
  std::optional<CompressedRows> trained;
  std::string trained_name;
  std::vector<Metric> metrics;
  bool clips = false;
  bool item_to_item = false;
  /// Returns the encoded features of all items, for the content-only baseline. It may be empty.
  std::function<CompressedMatrix()> item_content{};
  const Model* stored = nullptr;            ///< The model before users were folded in, for its ids and seen items.
  std::optional<SharedRows> excluded{};     ///< The pairs that rankings exclude, if they differ from `trained`.
  const RawRatings* other_lists = nullptr;  ///< Another system's recommendations, as a further baseline.
  /// In a distributed job, the matrices hold only these users of this worker. Only `evaluate_parts` supports that.
  data::OwnUsers own{};
  /// An optional function that computes the metrics in place of the usual rankings. It is called after the test set has
  /// been checked. See list_evaluation.hpp.
  std::function<EvaluationResult(const EvaluationTask&, const CompressedRows& hidden)> measure{};
  const RawRatings* lines = nullptr;  ///< The raw test set. Its timestamps show whether the model was trained on it.

  [[nodiscard]] std::optional<CompressedRows> hidden_pairs() const { return excluded ? excluded->rows : trained; }
};

[[nodiscard]] bool has_ranking(const std::vector<Metric>& metrics);
[[nodiscard]] std::vector<Metric> ranking_metrics(std::vector<Metric> metrics);
[[nodiscard]] bool has_rating_metric(const std::vector<Metric>& metrics);

/// Sets the pairs that the rankings of `task` exclude. By default they exclude the training set, except for the pairs
/// that the model may recommend again. If `include_seen` has a value, they exclude what `recommend` would with that
/// option, and also the `given` pairs. The baselines then learn from `given` if the task has no training set.
void set_exclusions(EvaluationTask& task, const Model& model, std::optional<bool> include_seen,
                    const CompressedMatrix* given);

/// Evaluates the popularity baseline, which learns from `trained`. `order` breaks ties, as `Scorer::item_order` does.
[[nodiscard]] MetricValues popularity_baseline(const HeldOut& test, const CompressedRows& trained,
                                               const CompressedRows& excluded, std::span<const RowIndex> order,
                                               const std::vector<Metric>& metrics, const data::OwnUsers& own);

/// Evaluates the baselines that need timestamps. Recent popularity needs a model with recent counts of its items. The
/// baseline that ranks each user's own items by their counts, and fills up the list with popular items, needs a model
/// that stores such counts. Both need a ranking metric, and a known user in the test set.
[[nodiscard]] Baselines evaluate_dated_baselines(const Model& model, const HeldOut& test,
                                                 const CompressedRows& excluded, std::vector<Metric> metrics,
                                                 const data::OwnUsers& own);

/// Warns unless the model beats recent popularity by the first ranking metric.
void warn_of_recent_popularity(const Model& model, const MetricValues& values,
                               const std::optional<MetricValues>& recent, const Log& log);

/// Logs how well the interactions that were `given` as the training set match the model, and warns if the model was
/// trained on different ones.
void check_training_set(const std::string& name, const HeldOut& given, const Model& model,
                        const std::vector<Metric>& metrics, ThreadPool& pool, const MismatchReporter& log);

/// Evaluates the model and its baselines. Warns if the test set does not match the model or overlaps with the training
/// set. Throws Error{kBadInput} if a metric cannot be computed.
[[nodiscard]] EvaluationResult evaluate_model(const Model& model, const EvaluationTask& task, Engine& engine,
                                              const MismatchReporter& log);

}  // namespace concerto
