// Completes a trained model and computes its final metrics (see finishing.hpp).
#include "run/finishing.hpp"

#include <ctime>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "base/system/large_array.hpp"
#include "config/train_options.hpp"
#include "data/partition.hpp"
#include "data/times/time_batches.hpp"
#include "data/times/timeline.hpp"
#include "load/more_rows.hpp"
#include "load/user_items.hpp"
#include "recommend/adjust/adjust.hpp"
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

bool finishing_alters_rows(const Run& run) {
  return finishing_alters_rows(run.config, run.data->features);
}

DatedRows training_times(const Config& config, const Dataset& train, const PreparedDirectory* stored,
                         const data::OwnUsers& own) {
  const DataSpec rules = reading_rules(config);
  const data::Team& team = own.team;
  // Workers check the memory limit against the size of the whole data, not of their own part. They then use timestamps
  // exactly if a single process would, and produce the same model.
  const bool are_wanted =
      rules.is_implicit && rules.wants_times &&
      (rules.is_automatic || can_fit_timestamps(train.entries(), {config.compute.memory_limit_bytes}));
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
  team.run_together([&] {
    const data::TimeScale scale(data::TimeBatches::from_span(times, team).sample(/*with_extremes=*/false));
    seconds = data::times_to_seconds(times, team);
    if (!rules.keeps_repeats) return;
    for_each_repeat(train, stored, users, [&](const MergedEntry& one) {
      earlier.push_back({one.entry, data::in_seconds(scale, one.time)});
    });
  });
  // Clamp timestamps to the end of the log. A directory that an earlier release prepared may still have late outliers.
  dated.end = data::HourlyCounts(seconds, team).end();
  for (double& time : seconds) time = std::min(time, dated.end.seconds);
  dated.seconds = std::make_shared<const std::vector<double>>(std::move(seconds));
  if (rules.keeps_repeats) dated.earlier = std::make_shared<const std::vector<data::EarlierTime>>(std::move(earlier));
  return dated;
}

namespace {

/// Returns the sample of all training pairs. Prepared data has one, so that its workers need no ids.
PairSample sample_training_pairs(const LoadedData& data, const DatedRows& trained, ThreadPool& pool) {
  const PairSample own = data.pairs.empty() ? sample_pairs(trained.by_user.rows, trained.own.numbers,
                                                           data.train.users(), data.train.items(), pool)
                                            : data.pairs;
  std::vector<PairSample> all;
  for (std::vector<std::uint64_t>& lowest : trained.own.team.gather(own.lowest)) all.push_back({std::move(lowest)});
  return sample_of_all(all);
}

/// Returns this worker's part of a held-out set in the rows of the finished model, or nothing if there is no such set.
std::optional<HeldOut> held_out_in_model(const Run& run, const LoadedHeldOut& warm, const LoadedHeldOut& cold,
                                         const data::OwnUsers& own) {
  const LoadedHeldOut& set = warm.is_there() ? warm : cold;
  if (!set.is_there()) return std::nullopt;
  HeldOut part = set.read(own);
  if (run.data->features.empty()) return part;
  if (own.team.any(part.named_unknown.size() != part.unknown.size())) {
    run.first_log().warn(
        fmt::format("{} test interactions count as unknown, because this prepared directory does not store the ids "
                    "of cold users and items; prepare it again, or pass the test set as a file",
                    set.facts().unknown_entries));
  }
  return with_cold_entries(part, run.model, own);
}

void evaluate_held_out_sets(Run& run, const CompressedRows& seen, const data::OwnUsers& own) {
  const LoadedData& data = *run.data;
  const Model& model = run.model;
  const std::vector<Metric>& metrics = run.options.metrics;
  const bool clips = run.options.clip_to_range;
  TrainingOutcome& outcome = run.outcome;
  TrainResult& result = outcome.result;
  const auto measure = [&](const HeldOut& part) -> std::optional<MetricValues> {
    if (has_ranking(metrics) && !own.team.any(part.facts().has_known_user)) return std::nullopt;
    return measure_model(model, part, seen, metrics, clips, run.engine.backend(), own);
  };
  // After a stop request, do not make the user wait for metrics.
  const bool measures_again = finishing_alters_rows(run) && !result.was_stopped;
  if (measures_again) {
    if (const auto validation = held_out_in_model(run, data.validation, data.cold_validation, own))
      result.final_validation = measure(*validation);
  }
  outcome.test = held_out_in_model(run, data.test, data.cold_test, own);
  if (!outcome.test) return;
  if (!run.config.data.splits_test() || splits_by_time(run.config.data) || run.rules.keep_times) {
    outcome.baselines = evaluate_dated_baselines(model, *outcome.test, seen, metrics, own);
  }
  if (measures_again) {
    result.final_test = measure(*outcome.test);
    run.model.metrics = rounded_metrics(result.final_test);
  }
  if (!data.test.is_there() && !result.final_test) return;
  outcome.baselines.popularity =
      popularity_baseline(*outcome.test, seen, seen, model.item_ids.rank_order(), metrics, own);
  if (!measures_again) return;
  EvaluationTask task{*outcome.test, {}, seen, {}, metrics, clips};
  task.own = own;
  task.item_content = [&rows = model.features_of(Side::kItems).rows.rows] {
    return rows.rows > 0 ? local_rows(rows, std::array{RowRange{0, rows.rows}}) : CompressedMatrix();
  };
  outcome.parts = evaluate_parts(model, task, run.engine.backend(), run.engine.pool());
}

void evaluate_finished_model(Run& run, const CompressedRows& seen, const data::OwnUsers& own) {
  TrainResult& result = run.outcome.result;
  result.was_stopped = own.team.any(result.was_stopped);
  run.outcome.test.reset();
  run.outcome.parts.clear();
  evaluate_held_out_sets(run, seen, own);
  std::optional<MetricValues>& test = result.final_test;
  if (test && drop_empty_rankings(*test)) {
    run.first_log().warn(
        "there are no ranking metrics, because every test interaction of a known user is also in the training set");
    if (test->values.empty()) test.reset();
    run.model.metrics = rounded_metrics(test);
  }
  if (result.was_stopped) return;
  if (auto part = evaluate_visits(run.model, run.data->test_visits, run.options.metrics, run.engine, own.team))
    run.outcome.parts.push_back(*std::move(part));
}

/// Stores the time of each pair if its newest line decides its value, so that an update can tell an older line.
void store_latest_times(const LoadedData& data, const data::OwnUsers& own, Model& model) {
  const Dataset& train = data.train;
  const bool are_at_hand = own.owns_all_users() && !data.stored;
  const std::vector<std::int64_t> read =
      are_at_hand ? std::vector<std::int64_t>()
                  : times_of_users(train, data.stored.get(), own.rows(train.lengths(Side::kUsers).rows));
  const std::span<const std::int64_t> times = are_at_hand ? train.times().times : read;
  if (own.team.sum(times.size()) < train.entries()) return;
  const data::TimeScale scale(data::TimeBatches::from_span(times, own.team).sample(/*with_extremes=*/false));
  auto seconds = std::make_shared<std::vector<double>>(large_array<double>(times.size()));
  std::ranges::transform(times, seconds->begin(), [&scale](std::int64_t time) {
    return scale.is_unix_time() || scale.is_valid(time) ? data::in_seconds(scale, time) : data::kUndated;
  });
  mutable_adjustments(model).seconds = {*seconds, seconds};
}

/// Stores the seen items, and what an update must know of the lines.
void store_seen_items(Run& run, const SharedRows& trained, const data::OwnUsers& own) {
  const LoadedData& data = *run.data;
  Model& model = run.model;
  UserItems hidden = data.left_out_pairs(model.user_ids, model.item_ids, own);
  if (!run.rules.keeps_repeats && EventWeights(run.config.data.events).shows_some())
    add_pairs(hidden, pairs_not_shown(trained.rows).view());
  std::optional<InputLines> lines = data.input_lines(own);
  if (lines) {  // A removal must be able to find each id that the model stores.
    lines->keep_others([&](Side side, const std::string& id) {
      return side == Side::kUsers ? model.user_ids.find(id) || hidden.other_users.find(id)
                                  : model.item_ids.find(id) || hidden.other_items.find(id);
    });
  } else if (data.lacks_input) {
    model.trained.merged_until =
        static_cast<double>(run.source.modified.value_or(run.source.epoch.value_or(std::time(nullptr))));
  } else if (run.rules.keep_left_out && dataset_options(run.config.data, run.rules).keeps_newest()) {
    store_latest_times(data, own, model);
  }
  model.seen = std::make_shared<const SeenItems>(
      SeenItems{trained, std::move(hidden),
                with_more_rows(lines ? &*lines : nullptr, trained.rows.rows, trained.rows.column_count)});
}

}  // namespace

void finish_model(Run& run, bool keeps_seen, bool evaluates, const data::OwnUsers& own) {
  const Config& config = run.config;
  const LoadedData& data = *run.data;
  Model& model = run.model;
  const bool needs_user_ids =
      own.team.index() == 0 || !config.output.publish_if.empty() || data.features.for_side(Side::kUsers);
  add_training_facts(run.source, data.train, run.outcome.result.kept_epoch, model, needs_user_ids);
  model.reference_time = data.reference_time;
  model.lineage = run.lineage;
  std::tie(model.user_id_type, model.item_id_type) = run.id_types;
  model.seen = nullptr;

  const bool alters_rows = finishing_alters_rows(run);
  DatedRows trained{{}, nullptr, own};
  if (evaluates || alters_rows) trained = training_times(config, data.train, data.stored.get(), own);
  const bool adjusts = trained.seconds || alters_rows;
  if (adjusts || keeps_seen || (evaluates && (data.test.is_there() || data.pairs.empty())))
    trained.by_user = own_rows(data.train, own);
  if (evaluates) model.trained_pairs = sample_training_pairs(data, trained, run.engine.pool());
  if (adjusts) {
    add_features(model, data.features, data.train, train_options(config), run.engine.pool(), own);
    trained.by_user = with_more_rows(trained.by_user, own.numbers.count(model.users.rows()), model.items.rows());
    adjust_model(model, config, trained, run.engine, evaluates ? run.first_log() : Log());
    trained.seconds = nullptr;
    trained.earlier = nullptr;
    if (!data.counts.filtered_items.empty()) mutable_adjustments(model).filtered_items = data.counts.filtered_items;
  }
  if (evaluates) evaluate_finished_model(run, trained.by_user.rows, own);
  if (keeps_seen) store_seen_items(run, trained.by_user, own);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (const auto& features = data.features.for_side(side)) restore_cold_id_spellings(model, side, features->cold.ids);
  }
}

}  // namespace concerto
