// The checks of a test set, the model's metrics and the baselines.
#include "pipeline/evaluation.hpp"

#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "pipeline/cold_evaluation.hpp"
#include "pipeline/item_to_item.hpp"
#include "pipeline/measuring.hpp"
#include "pipeline/updated_pairs.hpp"
#include "setup/data/value_checks.hpp"

namespace concerto {
namespace {

void check_test_set(const Model& model, const EvaluationTask& task, ThreadPool& pool, const FitLog& log) {
  const HeldOut& test = task.test;
  log_not_positive(test.not_positive, task.test_name, log.log());
  const bool has_ids = test.user_ids.ids > 0;  // A prepared directory has rows instead.
  if (has_ids) log_match(task.test_name, test, "the model", log);
  if (has_rating_metric(task.metrics) && !model.objective.is_implicit()) {
    DatasetOptions warning;
    warning.outliers = OutlierAction::kCap;
    log_outliers(test.known.view(), model.user_ids, model.item_ids, warning, task.test_name,
                 "correct the data, because such a value dominates the error metrics", log.log());
  }
  const EntryIndex trained = task.trained ? count_common(test.known.view(), *task.trained) : 0;
  const bool is_most = trained > test.entries() / 2;
  if (trained > 0 && has_ranking(task.metrics)) {
    log.misfit(
        fmt::format("{} of {} test interactions are also in {}; they are never recommended, so they count as misses",
                    trained, test.entries(), task.trained_name),
        is_most);
  }
  if (!is_most || has_rating_metric(task.metrics)) {
    warn_of_trained_entries(task.test_name, test.known.view(), model.user_ids, model.item_ids, model.trained_pairs,
                            "the model", pool, log);
  }
  require_measurable(test.facts(), task.metrics, task.test_name);
}

/// evaluate_popularity without a second copy of the training set.
MetricValues popularity_baseline(const HeldOut& test, const CompressedRows& trained, std::span<const RowIndex> order,
                                 const std::vector<Metric>& metrics) {
  require_measurable(test.facts(), metrics);
  std::vector<EntryIndex> offsets(trained.column_count + std::size_t{1});
  std::vector<double> value_sums(trained.column_count);
  for (EntryIndex e = 0; e < trained.entries(); ++e) {
    ++offsets[trained.columns[e] + 1];
    value_sums[trained.columns[e]] += trained.value(e);
  }
  std::inclusive_scan(offsets.begin(), offsets.end(), offsets.begin());
  MetricSums sums(metrics, test.known.column_count);
  sums.measure(ItemPopularity({trained.column_count, offsets}, value_sums, order), test, trained);
  return sums.values(test.facts());
}

Evaluated evaluate_as_given(const Model& model, const EvaluationTask& task, Engine& engine, const FitLog& log) {
  check_test_set(model, task, engine.pool(), log);
  const CompressedMatrix nothing = task.trained ? CompressedMatrix() : nothing_seen(model);
  MetricValues values = measure_model(model, task.test, task.trained.value_or(nothing.view()), task.metrics, task.clips,
                                      engine.backend());
  warn_of_unranked_users(values, log.log());
  return {std::move(values), evaluate_baselines(model, task, {}, engine.pool(), log.log()),
          evaluate_parts(model, task, engine.backend(), engine.pool())};
}

}  // namespace

bool has_ranking(const std::vector<Metric>& metrics) {
  return std::ranges::any_of(metrics, &Metric::is_ranking);
}

bool has_rating_metric(const std::vector<Metric>& metrics) {
  return !std::ranges::all_of(metrics, &Metric::is_ranking);
}

void check_training_set(const std::string& name, const HeldOut& given, const Model& model,
                        const std::vector<Metric>& metrics, ThreadPool& pool, const FitLog& log) {
  log_match(name, given, "the model", log);
  warn_of_foreign_entries(name, given.known.view(), model, has_ranking(metrics), pool, log);
}

Baselines evaluate_baselines(const Model& model, const EvaluationTask& task, const MemoryBudget& budget,
                             ThreadPool& pool, const Log& log, const std::stop_token& stop) {
  if (!task.trained) return {};
  const std::span<const RowIndex> order = model.item_ids.rank_order();
  std::vector<Metric> metrics = task.metrics;
  if (task.trained->values.empty() && !model.objective.is_implicit()) {
    std::erase_if(metrics, [](const Metric& metric) { return !metric.is_ranking(); });  // Item means need the ratings.
  }
  Baselines baselines;
  if (!metrics.empty()) baselines.popularity = popularity_baseline(task.test, *task.trained, order, metrics);
  if (task.item_to_item) {
    const CompressedMatrix by_item = transpose(*task.trained, pool);
    baselines.item_to_item =
        evaluate_item_to_item(task.test, *task.trained, by_item.view(), order, metrics, budget, pool, log, stop);
  }
  return baselines;
}

Evaluated evaluate_model(const Model& model, const EvaluationTask& task, Engine& engine, const FitLog& log) {
  const Model& stored = task.stored != nullptr ? *task.stored : model;
  if (!stored.seen || !was_updated(stored)) return evaluate_as_given(model, task, engine, log);
  HeldOut rest = task.test;
  const CompressedMatrix taken = take_trained_pairs(rest, model, stored);
  // If nothing else is left, the caller is measuring the fit to training data, and gets a warning that says so.
  if (taken.columns.empty() || rest.known.columns.empty()) return evaluate_as_given(model, task, engine, log);
  log.misfit(
      fmt::format("{}: {} of the {} interactions are not evaluated, because the model was trained or updated with them",
                  task.test_name, taken.columns.size(), task.test.entries()),
      false);
  EvaluationTask fair{rest,         task.test_name, task.trained,      task.trained_name,
                      task.metrics, task.clips,     task.item_to_item, task.item_content};
  if (fair.trained && stored.user_ids.has_rows_of(model.user_ids) &&
      count_common(taken.view(), *fair.trained) < taken.columns.size()) {
    fair.trained = stored.seen->trained.rows;  // Otherwise these pairs would take up the first places of the lists.
  }
  return evaluate_as_given(model, fair, engine, log);
}

}  // namespace concerto
