// Completes a trained model and computes its final metrics (see finishing.hpp).
#include "run/finishing.hpp"

#include <utility>

#include <fmt/format.h>

#include "config/train_options.hpp"
#include "data/partition.hpp"
#include "data/times/time_batches.hpp"
#include "data/times/timeline.hpp"
#include "load/more_rows.hpp"
#include "load/own_rows.hpp"
#include "load/user_items.hpp"
#include "recommend/cold_rows.hpp"
#include "run/evaluation/cold_evaluation.hpp"
#include "run/evaluation/evaluation.hpp"
#include "run/evaluation/measuring.hpp"
#include "run/feature_fitting.hpp"
#include "train/metrics/ranking.hpp"

namespace concerto {

bool finishing_alters_rows(const Config& config, const TrainingFeatures& features) {
  return !features.empty() || config.model.uses_times();
}

bool finishing_alters_rows(const Config& config, const LoadedData& data) {
  return finishing_alters_rows(config, data.features);
}

DatedRows training_times(const Config& config, const Dataset& train, const PreparedDirectory* stored,
                         const data::OwnUsers& own) {
  const ReadingRules rules = reading_rules(config);
  const data::Team& team = own.team;
  // Workers check the memory limit against the size of the whole data, not of their own part. They then use timestamps
  // exactly if a single process would, and produce the same model.
  const bool are_wanted = rules.is_implicit && rules.wants_times &&
                          can_fit_timestamps(train.entries(), {config.compute.memory_limit_bytes});
  DatedRows dated{{}, nullptr, own};
  if (!rules.keep_times && team.any(!are_wanted)) return dated;
  const std::vector<RowRange> users = own.rows(train.lengths(Side::kUsers).rows);
  const bool are_at_hand = own.owns_all_users() && stored == nullptr;
  const std::vector<std::int64_t> read =
      are_at_hand ? std::vector<std::int64_t>() : times_of_users(train, stored, users);
  const std::vector<std::int64_t>& times = are_at_hand ? train.times().times : read;
  if (team.sum(times.size()) < train.entries()) {
    if (!rules.keep_times) return dated;
    throw Error(ErrorCode::kBadInput, "timestamps are required, but the data has none; select its time column",
                rules.key_requiring_times);
  }
  if (!config.model.trend.empty())
    (void)data::TimeScale(data::TimeBatches::from_span(times, team).sample(/*with_extremes=*/false),
                          parse_duration(config.model.trend, ""), "model.trend");
  std::vector<double> seconds;
  std::vector<data::EarlierTime> earlier;
  try {
    team.run_together([&] {
      const data::TimeScale scale(data::TimeBatches::from_span(times, team).sample(/*with_extremes=*/false));
      seconds = data::times_to_seconds(times, team);
      if (!rules.keeps_repeats) return;
      for_each_repeat(train, stored, users, [&](const MergedEntry& one) {
        earlier.push_back({one.entry, data::in_seconds(scale, one.time)});
      });
    });
  } catch (const Error& error) {
    if (rules.keep_times || error.code() != ErrorCode::kBadInput) throw;
    return dated;
  }
  // Clamp timestamps to the end of the log. A directory that an earlier release prepared may still have late outliers.
  dated.end = data::HourlyCounts(seconds, team).end();
  for (double& time : seconds) time = std::min(time, dated.end.seconds);
  dated.seconds = std::make_shared<const std::vector<double>>(std::move(seconds));
  if (rules.keeps_repeats) dated.earlier = std::make_shared<const std::vector<data::EarlierTime>>(std::move(earlier));
  return dated;
}

namespace {

SharedRows own_training_matrix(const Model& model, const Dataset& train, const data::OwnUsers& own) {
  return with_more_rows(own_rows(train, own), own.numbers.count(model.users.rows()), model.items.rows());
}

void evaluate_finished_model(Model& model, const TrainingSetup& setup, const LoadedData& data, const DatedRows& trained,
                             TrainingOutcome& outcome, Engine& engine, const Log& log) {
  const TrainOptions& options = setup.options;
  const data::OwnUsers& own = trained.own;
  const CompressedRows& seen = trained.by_user.rows;
  const auto in_model = [&](const LoadedHeldOut& warm, const LoadedHeldOut& cold) -> std::optional<HeldOut> {
    const LoadedHeldOut& set = warm.is_there() ? warm : cold;
    if (!set.is_there()) return std::nullopt;
    HeldOut part = set.read(own);
    if (data.features.empty()) return part;
    if (own.team.any(part.named_unknown.size() != part.unknown.size())) {
      log.warn(
          fmt::format("{} test interactions count as unknown, because this prepared directory does not store the ids "
                      "of cold users and items; prepare it again, or pass the test set as a file",
                      set.facts().unknown_entries));
    }
    return with_cold_entries(part, model, own);
  };
  outcome.test = in_model(data.test, data.cold_test);
  TrainResult& result = outcome.result;
  const DataConfig& source = setup.config.data;
  const bool may_be_later = !source.splits_test() || splits_by_time(source);
  if (outcome.test && (may_be_later || setup.rules.keep_times)) {
    outcome.recent_popularity = evaluate_recent_popularity(model, *outcome.test, seen, options.metrics, own);
    outcome.own_most_frequent = evaluate_own_most_frequent(model, *outcome.test, seen, options.metrics, own);
  }
  // After a stop request, do not make the user wait for metrics.
  if (!finishing_alters_rows(setup.config, data) || own.team.any(result.was_stopped)) return;
  const auto measure = [&](const HeldOut& part) -> std::optional<MetricValues> {
    if (has_ranking(options.metrics) && !own.team.any(part.facts().has_known_user)) return std::nullopt;
    return measure_model(model, part, seen, options.metrics, options.clip_to_range, engine.backend(), own);
  };
  if (const auto validation = in_model(data.validation, data.cold_validation))
    result.final_validation = measure(*validation);
  if (!outcome.test) return;
  result.final_test = measure(*outcome.test);
  model.metrics = rounded_metrics(result.final_test);
  if (!result.final_test) return;
  EvaluationTask task{*outcome.test, {}, seen, {}, options.metrics, options.clip_to_range};
  task.own = own;
  task.item_content = [&rows = model.features_of(Side::kItems).rows.rows] {
    return rows.rows > 0 ? local_rows(rows, std::array{RowRange{0, rows.rows}}) : CompressedMatrix();
  };
  outcome.popularity = evaluate_baselines(model, task, {}, engine.pool(), Log()).popularity;
  outcome.parts = evaluate_parts(model, task, engine.backend(), engine.pool());
}

/// Evaluates the new users of the test set, and removes ranking metrics that cover no users.
void complete_metrics(Model& model, const TrainingSetup& setup, const LoadedData& data, TrainingOutcome& outcome,
                      Engine& engine, const Log& log, const data::Team& team) {
  std::optional<MetricValues>& test = outcome.result.final_test;
  if (test && drop_empty_rankings(*test)) {
    log.warn(
        "there are no ranking metrics, because every test interaction of a known user is also in the training set");
    if (test->values.empty()) test.reset();
    model.metrics = rounded_metrics(test);
  }
  std::erase_if(outcome.parts, [](const PartMetrics& part) { return part.name == kNewUsersPart; });
  if (team.any(outcome.result.was_stopped || model.read_items != nullptr)) return;
  if (auto part = evaluate_visits(model, data.test_visits, setup.options.metrics, engine, team))
    outcome.parts.push_back(*std::move(part));
}

}  // namespace

void finalize_factors(Model& model, const Config& config, const Dataset& train, const TrainingFeatures& features,
                      DatedRows& data, Engine& engine, const Log& log) {
  add_features(model, features, train, train_options(config), engine.pool(), data.own);
  data.by_user = own_training_matrix(model, train, data.own);
  adjust_model(model, config, data, engine, log);
  // Cache the users only in a team of several workers. A single worker that saves a failed job lacks the memory for all
  // users, and reads them only once.
  if (config.model.recency > 0.0 && data.own.team.size() > 1) cache_own_users(model, data.own);
}

void finish_model(Model& model, const TrainingSetup& setup, const LoadedData& data, bool keeps_seen,
                  TrainingOutcome* outcome, Engine& engine, const Log& log, const data::OwnUsers& own) {
  model.seen = nullptr;
  const bool is_rewritten = finishing_alters_rows(setup.config, data);
  DatedRows trained{{}, nullptr, own};
  if (outcome != nullptr || is_rewritten) trained = training_times(setup.config, data.train, data.stored.get(), own);
  if (trained.seconds || is_rewritten) {
    finalize_factors(model, setup.config, data.train, data.features, trained, engine, log);
    trained.seconds = nullptr;
    trained.earlier = nullptr;
    if (!data.counts.filtered_items.empty()) mutable_adjustments(model).filtered_items = data.counts.filtered_items;
    if (outcome != nullptr) evaluate_finished_model(model, setup, data, trained, *outcome, engine, log);
  } else if (keeps_seen) {
    trained.by_user = own_training_matrix(model, data.train, own);
  }
  if (outcome != nullptr) complete_metrics(model, setup, data, *outcome, engine, log, own.team);
  if (keeps_seen) {
    UserItems hidden = data.left_out_pairs(model.user_ids, model.item_ids, own);
    if (!setup.rules.keeps_repeats && EventWeights(setup.config.data.events).shows_some())
      add_pairs(hidden, pairs_not_shown(trained.by_user.rows).view());
    model.seen = std::make_shared<const SeenItems>(SeenItems{trained.by_user, std::move(hidden)});
  }
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (const auto& features = data.features.for_side(side)) restore_cold_id_spellings(model, side, features->cold.ids);
  }
}

}  // namespace concerto
