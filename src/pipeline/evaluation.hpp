// Evaluating a finished model on a test set, with baselines and with the checks that keep the numbers honest.
#pragma once

#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"
#include "concerto/train/metrics.hpp"

#include "data/owners/own_users.hpp"
#include "setup/data/overlaps.hpp"
#include "setup/engine.hpp"
#include "setup/memory.hpp"

namespace concerto {

struct Evaluated;

/// All matrices are in the rows of the model.
struct EvaluationTask {
  const HeldOut& test;
  std::string test_name;  ///< for messages, like `trained_name`
  /// What rankings leave out and the baselines learn from. Without it, nothing is left out and there are no baselines.
  std::optional<CompressedRows> trained;
  std::string trained_name;
  std::vector<Metric> metrics;
  bool clips = false;
  bool item_to_item = false;
  /// Returns the encoded features of all items, for the content-only baseline. It may be empty.
  std::function<CompressedMatrix()> item_content{};
  const Model* stored = nullptr;         ///< Has the ids and seen items of the model from before users were folded in.
  std::optional<SharedRows> excluded{};  ///< What rankings leave out, if that is not `trained`.
  const RawRatings* other_lists = nullptr;  ///< Another system's recommendations, as a further baseline.
  /// In a team, the matrices have only these users. Only the popularity baselines and evaluate_parts support that.
  data::OwnUsers own{};
  /// If this is set, it measures the checked task in place of the usual rankings. See lists/list_evaluation.hpp.
  std::function<Evaluated(const EvaluationTask&, const CompressedRows& hidden)> measure{};
  const RawRatings* lines = nullptr;  ///< Those of the test set. Their times show whether the model has learned them.

  [[nodiscard]] std::optional<CompressedRows> hidden() const { return excluded ? excluded->rows : trained; }
};

struct Baselines {
  std::optional<MetricValues> popularity;
  std::optional<MetricValues> item_to_item;
  std::optional<MetricValues> recent_popularity;
  std::optional<MetricValues> other_lists;
  std::optional<MetricValues> own_most_frequent;
};

struct Evaluated {
  MetricValues values;
  Baselines baselines;
  std::vector<PartMetrics> parts;  ///< if the test set has new or cold users, or cold items
};

[[nodiscard]] bool has_ranking(const std::vector<Metric>& metrics);
[[nodiscard]] bool has_rating_metric(const std::vector<Metric>& metrics);

/// Decides what the rankings of a task leave out. By default that is the training set, unless the model recommends
/// repeats. If `include_seen` is set, it is what `recommend` leaves out with that option, and the `given` pairs. The
/// baselines learn from those if the task has no training set.
void set_exclusions(EvaluationTask& task, const Model& model, std::optional<bool> include_seen,
                    const CompressedMatrix* given);

/// Returns nothing unless there is a ranking metric and the model knows the recent counts of its items.
[[nodiscard]] std::optional<MetricValues> evaluate_recent_popularity(const Model& model, const HeldOut& test,
                                                                     const CompressedRows& excluded,
                                                                     std::vector<Metric> metrics,
                                                                     const data::OwnUsers& own = {});

/// Ranks each user's items by their own counts, and fills the list with popular items. Returns nothing unless there is
/// a ranking metric that scores repeats, and the model has such counts.
[[nodiscard]] std::optional<MetricValues> evaluate_own_most_frequent(const Model& model, const HeldOut& test,
                                                                     const CompressedRows& excluded,
                                                                     std::vector<Metric> metrics,
                                                                     const data::OwnUsers& own = {});

/// Warns unless the model beats recent popularity by the first ranking metric.
void warn_of_recent_popularity(const Model& model, const MetricValues& values,
                               const std::optional<MetricValues>& recent, const Log& log);

/// Says how the interactions that are given as the training set match the model, and warns if they are others.
void check_training_set(const std::string& name, const HeldOut& given, const Model& model,
                        const std::vector<Metric>& metrics, ThreadPool& pool, const FitLog& log);

/// Warns if the test set does not fit the model or overlaps with the training set. Throws Error{kBadInput} if a metric
/// cannot be computed.
[[nodiscard]] Evaluated evaluate_model(const Model& model, const EvaluationTask& task, Engine& engine,
                                       const FitLog& log);

/// The baselines alone. The item-to-item baseline is missing if `stop` was requested.
[[nodiscard]] Baselines evaluate_baselines(const Model& model, const EvaluationTask& task, const MemoryBudget& budget,
                                           ThreadPool& pool, const Log& log, const std::stop_token& stop = {});

}  // namespace concerto
