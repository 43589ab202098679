// Checks a test set, and computes the metrics of a model and its baselines (see evaluation.hpp).
#include "run/evaluation/evaluation.hpp"

#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "compute/row_copies.hpp"
#include "data/read_ahead.hpp"
#include "data/times/timeline.hpp"
#include "load/provenance.hpp"
#include "load/user_items.hpp"
#include "load/value_checks.hpp"
#include "model/adjustments.hpp"
#include "recommend/cold_rows.hpp"
#include "recommend/histories.hpp"
#include "run/baselines/item_to_item.hpp"
#include "run/baselines/other_lists.hpp"
#include "run/evaluation/cold_evaluation.hpp"
#include "run/evaluation/measuring.hpp"
#include "train/metrics/ranking.hpp"

namespace concerto {
namespace {

/// If the model knows more than this fraction of the test pairs, they are taken to be training data and not repeats.
constexpr double kLeakedShareThreshold = 0.95;
constexpr std::size_t kMinLeakedPairs = 10;

/// Warns if the model was trained on test interactions, judging by their timestamps. With repeats, a known pair is a
/// leak only if its test interaction is not later than the end of the training data. Returns false if the timestamps
/// cannot decide this.
bool check_leakage_by_time(const Model& model, const EvaluationTask& task, ThreadPool& pool,
                           const MismatchReporter& log) try {
  const Model& stored = task.stored != nullptr ? *task.stored : model;
  const double end = history_end_time(stored).seconds;
  if (task.lines == nullptr || task.lines->times.empty() || !stored.seen || end <= data::kUndated) return false;
  const std::vector<data::DatedPair> lines = data::dated_pairs(*task.lines, stored.user_ids, stored.item_ids,
                                                               history_rules(stored, *task.lines), end + 1.0, pool);
  std::size_t early = 0;
  std::size_t known = 0;
  for (const auto& [user, item, time] : lines) {
    if (time > end || user == kNoRow || item == kNoRow) continue;
    ++early;
    known += data::entries_of_pair(stored.seen->trained.rows, user, item).empty() ? 0 : 1;
  }
  if (known >= kMinLeakedPairs && static_cast<double>(known) > kLeakedShareThreshold * static_cast<double>(early)) {
    log.report_mismatch(
        fmt::format("the model was trained on {} of the {} interactions in {}, so the metrics are too optimistic; "
                    "evaluate only those after the end of its log, {}",
                    known, lines.size(), task.test_name, data::TimeScale(task.lines->times).text(end)),
        2 * known > lines.size());
  }
  return true;
} catch (const Error& error) {
  if (error.where() != "data.columns.time") throw;
  return false;
}

/// Warns if the histories of folded-in users contain nearly all of their test pairs. With repeats, some overlap is
/// expected.
void check_histories(const Model& model, const Model& stored, const CompressedRows& trained, const EvaluationTask& task,
                     const MismatchReporter& log) {
  const CompressedRows test = task.test.known.view();
  std::size_t all = 0;
  std::size_t known = 0;
  for (RowIndex user = 0; user < test.rows; ++user) {
    if (test.count(user) == 0) continue;
    const std::optional<RowIndex> row = stored.user_ids.find(model.user_ids.text(user));
    if (row && is_warm(stored, Side::kUsers, *row)) continue;
    all += test.count(user);
    for (const RowIndex item : test.row_columns(user))
      known += data::entries_of_pair(trained, user, item).empty() ? 0 : 1;
  }
  if (known < kMinLeakedPairs || static_cast<double>(known) <= kLeakedShareThreshold * static_cast<double>(all)) return;
  log.report_mismatch(
      fmt::format("the history contains {} of the {} pairs that its users have in {}, so the metrics may be too "
                  "optimistic; pass only earlier interactions as the history",
                  known, all, task.test_name),
      false);
}

void check_test_set(const Model& model, const EvaluationTask& task, ThreadPool& pool, const MismatchReporter& log) {
  const HeldOut& test = task.test;
  const auto is_by_user = [](const Metric& one) { return one.is_ranking() && one.kind != MetricKind::kCoverage; };
  if (std::ranges::none_of(task.metrics, is_by_user) &&
      (task.other_lists != nullptr || task.metrics.front().keeps_users))
    throw Error(ErrorCode::kBadInput, "other lists and values for each user need a metric such as recall@20",
                "metrics");
  const bool has_ids = test.user_ids.ids > 0;  // A prepared directory stores row numbers instead of ids.
  if (has_ids) log_known_fraction(task.test_name, test, "the model", log);
  if (has_rating_metric(task.metrics) && !model.objective.is_implicit()) {
    DataSpec warning;
    warning.outliers = OutlierAction::kCap;
    log_outliers(test.known.view(), model.user_ids, model.item_ids, warning, task.test_name,
                 "correct the data, because such a value dominates the error metrics", log.log());
  }
  const std::optional<CompressedRows> hidden = task.hidden_pairs();
  const bool scores_repeats = (task.excluded || task.metrics.front().includes_seen) && !has_rating_metric(task.metrics);
  const EntryIndex trained =
      hidden && !task.metrics.front().includes_seen ? count_common(test.known.view(), *hidden) : 0;
  const bool is_most = trained > test.entries() / 2;
  if (trained > 0 && has_ranking(task.metrics)) {
    log.report_mismatch(
        fmt::format(
            "{} of {} test interactions are also in {}; they are never recommended, so ranking metrics leave them out",
            trained, test.entries(), task.trained_name),
        is_most);
  }
  if ((trained == 0 && !scores_repeats) || has_rating_metric(task.metrics)) {
    warn_of_trained_entries(task.test_name, test.known.view(), model.user_ids, model.item_ids, model.trained_pairs,
                            "the model", pool, log);
  } else if (scores_repeats && trained == 0 && !check_leakage_by_time(model, task, pool, log)) {
    const Overlap shared = overlap(model.trained_pairs, test.known.view(), model.user_ids, model.item_ids, pool);
    if (shared.of_entries() > kLeakedShareThreshold) warn_of_trained_entries(task.test_name, shared, "the model", log);
  }
  if (scores_repeats && trained == 0 && task.stored != nullptr && task.trained)
    check_histories(model, *task.stored, *task.trained, task, log);
  require_measurable(test.facts(), task.metrics, task.test_name);
}

/// Returns the metrics of the sums that `add` collects on each worker.
MetricValues measure_in_team(const HeldOut& test, const std::vector<Metric>& metrics, const data::OwnUsers& own,
                             const std::function<void(MetricSums&)>& add) {
  const HeldOutFacts whole = data::gather_held_out_facts(test, own.team);
  MetricSums sums(metrics, whole);
  sums.number_users(own.numbers);
  add(sums);
  return reduce_metric_values(sums, metrics, whole, own.team);
}

/// Removes from `test` the pairs that `updated` stores as trained, and returns them. An update trains on all pairs that
/// it is given, including those that a later split holds out. `test` and the result use the row numbers of `tested`.
CompressedMatrix take_trained_pairs(HeldOut& test, const Model& tested, const Model& updated) {
  const std::vector<RowIndex> users = match_rows_by_id(tested.user_ids, updated.user_ids);
  const std::vector<RowIndex> items = match_rows_by_id(tested.item_ids, updated.item_ids);
  const auto select = [&](bool wants_trained) {
    return select_entries(test.known.view(), test.known.column_count, [&](RowIndex user, RowIndex item) {
      const bool is_trained =
          users[user] != kNoRow &&
          std::ranges::binary_search(updated.seen->trained.rows.row_columns(users[user]), items[item]);
      return is_trained == wants_trained ? item : kNoRow;
    });
  };
  CompressedMatrix taken = select(true);
  test.known = select(false);
  return taken;
}

/// Removes ranking metrics that cover no user. Throws if no other metric remains.
EvaluationResult without_empty_rankings(EvaluationResult evaluated, const EvaluationTask& task, const Log& log) {
  if (!drop_empty_rankings(evaluated.values)) return evaluated;
  const std::string problem =
      "there is nothing to rank, because the model has seen all pairs of its users; pass later interactions, or score "
      "repeats with --include-seen";
  if (evaluated.values.values.empty() && std::ranges::count(evaluated.parts, kNewUsersPart, &PartMetrics::name) == 0)
    throw Error(ErrorCode::kBadInput, problem, task.test_name);
  log.warn(task.test_name + ": " + problem);
  std::optional<MetricValues> popularity = std::exchange(evaluated.baselines, {}).popularity;
  if (popularity) drop_empty_rankings(*popularity);
  evaluated.baselines.popularity = std::move(popularity);
  return evaluated;
}

/// Evaluates the baselines that learn from the training set. Their rankings exclude the `hidden` pairs.
Baselines evaluate_baselines(const Model& model, const EvaluationTask& task, const CompressedRows& hidden,
                             ThreadPool& pool, const Log& log) {
  if (!task.trained) return {};
  const std::span<const RowIndex> order = model.item_ids.rank_order();
  // The baseline for rating metrics predicts item means, which need the training ratings.
  const bool lacks_ratings = !model.objective.is_implicit() && task.trained->values.empty();
  const std::vector<Metric> metrics = lacks_ratings ? ranking_metrics(task.metrics) : task.metrics;
  Baselines baselines = evaluate_dated_baselines(model, task.test, hidden, metrics, {});
  if (!metrics.empty())
    baselines.popularity = popularity_baseline(task.test, *task.trained, hidden, order, metrics, {});
  if (task.item_to_item) baselines.item_to_item = evaluate_item_to_item(task, order, {}, pool, log);
  return baselines;
}

EvaluationResult evaluate_unfiltered(const Model& model, const EvaluationTask& task, Engine& engine,
                                     const MismatchReporter& log) {
  std::optional<PartMetrics> visits;
  if (!task.measure && !task.test.visits.empty())
    visits = evaluate_visits(model, task.test.visits, task.metrics, engine);
  if (visits && !task.test.facts().has_known_user) return {{}, {}, {*std::move(visits)}};
  check_test_set(model, task, engine.pool(), log);
  const CompressedMatrix nothing = task.trained ? CompressedMatrix() : empty_seen_matrix(model);
  const CompressedRows hidden = task.hidden_pairs().value_or(nothing.view());
  if (task.measure) return without_empty_rankings(task.measure(task, hidden), task, log.log());
  std::vector<Metric> metrics = task.metrics;
  for (Metric& metric : metrics) metric.keeps_users = metric.keeps_users || task.other_lists != nullptr;
  MetricValues values = measure_model(model, task.test, hidden, metrics, task.clips, engine.backend());
  warn_of_unranked_users(values, log.log());
  Baselines baselines = evaluate_baselines(model, task, hidden, engine.pool(), log.log());
  warn_of_recent_popularity(model, values, baselines.recent_popularity, log.log());
  if (task.other_lists != nullptr)
    baselines.other_lists =
        evaluate_external_lists(*task.other_lists, model, task.test, hidden, metrics, engine.pool(), log.log());
  std::vector<PartMetrics> parts = evaluate_parts(model, task, engine.backend(), engine.pool());
  if (visits) parts.push_back(*std::move(visits));
  return without_empty_rankings({std::move(values), std::move(baselines), std::move(parts)}, task, log.log());
}

}  // namespace

bool has_ranking(const std::vector<Metric>& metrics) {
  return std::ranges::any_of(metrics, &Metric::is_ranking);
}

std::vector<Metric> ranking_metrics(std::vector<Metric> metrics) {
  std::erase_if(metrics, [](const Metric& metric) { return !metric.is_ranking(); });
  return metrics;
}

bool has_rating_metric(const std::vector<Metric>& metrics) {
  return !std::ranges::all_of(metrics, &Metric::is_ranking);
}

void set_exclusions(EvaluationTask& task, const Model& model, std::optional<bool> include_seen,
                    const CompressedMatrix* given) {
  const DataSpec rules = entry_rules(model, std::nullopt);
  const bool shows_events = !rules.keeps_repeats && rules.shows_events();
  if (!include_seen && shows_events && task.trained) task.excluded = SharedRows(pairs_not_shown(*task.trained));
  if (!include_seen || (*include_seen && given == nullptr)) {
    for (Metric& metric : task.metrics) metric.includes_seen = include_seen || rules.keeps_repeats;
    return;
  }
  UserItems excluded{empty_seen_matrix(model), {}};
  if (given != nullptr) add_pairs(excluded, given->view());
  if (!*include_seen && model.seen) {
    if (!rules.keeps_repeats && !shows_events) add_pairs(excluded, model.seen->trained.rows);
    CompressedRows untrained = model.seen->untrained.items.view();
    untrained.rows = std::min(untrained.rows, model.users.rows());
    if (untrained.rows > 0) add_pairs(excluded, untrained);
  }
  task.excluded = SharedRows(std::move(excluded.items));
  task.trained_name =
      *include_seen ? "the excluded pairs" : "the excluded pairs, which include those that a split held out";
  if (!task.trained && given != nullptr && !given->columns.empty()) task.trained = given->view();
}

MetricValues popularity_baseline(const HeldOut& test, const CompressedRows& trained, const CompressedRows& excluded,
                                 std::span<const RowIndex> order, const std::vector<Metric>& metrics,
                                 const data::OwnUsers& own) {
  require_measurable(data::gather_held_out_facts(test, own.team), metrics);
  std::vector<EntryIndex> offsets(trained.column_count + std::size_t{1});
  std::vector<double> value_sums(trained.column_count);
  stream_rows(trained, [&](RowRange rows) {
    for (EntryIndex e = trained.offsets[rows.begin]; e < trained.offsets[rows.end]; ++e) {
      ++offsets[trained.columns[e] + 1];
      value_sums[trained.columns[e]] += trained.value(e);
    }
  });
  own.team.reduce(std::span(offsets));
  own.team.reduce(std::span(value_sums));
  std::inclusive_scan(offsets.begin(), offsets.end(), offsets.begin());
  const ItemPopularity popularity({trained.column_count, offsets}, value_sums, order);
  return measure_in_team(test, metrics, own, [&](MetricSums& sums) { sums.measure(popularity, test, excluded); });
}

Baselines evaluate_dated_baselines(const Model& model, const HeldOut& test, const CompressedRows& excluded,
                                   std::vector<Metric> metrics, const data::OwnUsers& own) {
  constexpr RepeatSettings kOnlyCounts{1e20};
  const Adjustments& counts = adjustments_of(model);
  metrics = ranking_metrics(metrics);
  Baselines baselines;
  if (metrics.empty() || !own.team.any(test.facts().has_known_user)) return baselines;
  if (!counts.recent.empty()) {
    baselines.recent_popularity = measure_in_team(test, metrics, own, [&](MetricSums& sums) {
      sums.measure(ItemPopularity(counts.recent, model.item_ids.rank_order()), test, excluded);
    });
  }
  if (!counts.own_counts.owner) return baselines;
  const CountMerger merger(model, kOnlyCounts);
  Scorer scorer;
  scorer.user_numbers = own.numbers;
  scorer.top_k = [&](const TopKQuery& query) {
    return merger.merged_top_k(query, counts.own_counts.rows, 0, std::bind_front(&CountMerger::bestsellers, &merger));
  };
  baselines.own_most_frequent =
      measure_in_team(test, metrics, own, [&](MetricSums& sums) { sums.measure_rankings(scorer, test, excluded, 1); });
  return baselines;
}

void warn_of_recent_popularity(const Model& model, const MetricValues& values,
                               const std::optional<MetricValues>& recent, const Log& log) {
  if (!recent || recent->standard_errors.empty()) return;
  const std::string& name = recent->standard_errors.front().first;  // The first metric that is not coverage.
  const double simple = recent->at(name);
  const double own = values.find(name).value_or(1.0);
  if (own > simple || own == 1.0 || simple == 0.0) return;
  const bool was_chosen = model.config->model.automatic;
  log.warn(fmt::format("the model does not beat recent popularity: its {} is {:.4f}, against {:.4f}; {}", name, own,
                       simple,
                       was_chosen ? "try a shorter model.trend, or run `concerto tune`"
                                  : "train with --auto (model.auto), or set model.trend"));
}

void check_training_set(const std::string& name, const HeldOut& given, const Model& model,
                        const std::vector<Metric>& metrics, ThreadPool& pool, const MismatchReporter& log) {
  log_known_fraction(name, given, "the model", log);
  check_covers_training_data(name, given.known.view(), model, has_ranking(metrics), pool, log);
}

EvaluationResult evaluate_model(const Model& model, const EvaluationTask& task, Engine& engine,
                                const MismatchReporter& log) {
  const Model& stored = task.stored != nullptr ? *task.stored : model;
  const bool scores_repeats = task.excluded || task.metrics.front().includes_seen;
  if (!stored.seen || !was_updated(stored) || scores_repeats) return evaluate_unfiltered(model, task, engine, log);
  HeldOut rest = task.test;
  const CompressedMatrix taken = take_trained_pairs(rest, model, stored);
  // If the model was trained on all test pairs, the caller is evaluating the fit to the training data. Keep the pairs
  // then. `evaluate_unfiltered` warns of this.
  if (taken.columns.empty() || rest.known.columns.empty()) return evaluate_unfiltered(model, task, engine, log);
  log.report_mismatch(
      fmt::format("{}: {} of the {} interactions are not evaluated, because the model was trained or updated with them",
                  task.test_name, taken.columns.size(), task.test.entries()),
      false);
  EvaluationTask fair{rest,         task.test_name, task.trained,      task.trained_name,
                      task.metrics, task.clips,     task.item_to_item, task.item_content,
                      nullptr,      task.excluded,  task.other_lists};
  fair.measure = task.measure;
  if (fair.trained && stored.user_ids.has_rows_of(model.user_ids) &&
      count_common(taken.view(), *fair.trained) < taken.columns.size()) {
    fair.trained = stored.seen->trained.rows;  // Exclude the updated pairs too, or they would top the lists.
  }
  return evaluate_unfiltered(model, fair, engine, log);
}

}  // namespace concerto
