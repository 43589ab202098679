// See finishing.hpp.
#include "pipeline/finishing.hpp"

#include <utility>

#include <fmt/format.h>

#include "concerto/data/partition.hpp"

#include "data/dataset/time_batches.hpp"
#include "data/timeline/timeline.hpp"
#include "pipeline/cold_evaluation.hpp"
#include "pipeline/evaluation.hpp"
#include "pipeline/feature_fitting.hpp"
#include "pipeline/measuring.hpp"
#include "recommend/cold_rows.hpp"
#include "setup/model/more_rows.hpp"
#include "setup/model/own_rows.hpp"
#include "setup/train_options.hpp"

namespace concerto {

bool rewrites_rows(const Config& config, const TrainingFeatures& features) {
  return !features.empty() || config.model.uses_times();
}

bool rewrites_rows(const Config& config, const LoadedData& data) {
  return rewrites_rows(config, data.features);
}

std::shared_ptr<const std::vector<double>> training_times(const Config& config, const Dataset& train,
                                                          const PreparedDirectory* stored, const data::OwnUsers& own) {
  const ReadingRules rules = reading_rules(config);
  const data::Team& team = own.team;
  // A job decides as one process does, so that their models agree.
  const bool are_wanted =
      rules.is_implicit && rules.wants_times && do_times_fit(train.entries(), {config.compute.memory_limit_bytes});
  if (!rules.keep_times && team.any(!are_wanted)) return nullptr;
  const std::vector<RowRange> users = own.rows(train.lengths(Side::kUsers).rows);
  const bool are_at_hand = own.has_all() && stored == nullptr;
  const std::vector<std::int64_t> read =
      are_at_hand ? std::vector<std::int64_t>() : times_of_users(train, stored, users);
  const std::vector<std::int64_t>& times = are_at_hand ? train.times().times : read;
  if (team.sum(times.size()) < train.entries()) {
    if (!rules.keep_times) return nullptr;
    throw Error(ErrorCode::kBadInput, "timestamps are required, but the data has none; select its time column",
                rules.key_of_times);
  }
  if (!config.model.trend.empty())
    (void)data::TimeScale(data::TimeBatches::of(times, team).sample(/*with_extremes=*/false),
                          parse_duration(config.model.trend, ""), "model.trend");
  std::shared_ptr<const std::vector<double>> seconds;
  try {
    team.together([&] { seconds = std::make_shared<const std::vector<double>>(data::seconds_of(times, team)); });
  } catch (const Error& error) {
    if (rules.keep_times || error.code() != ErrorCode::kBadInput) throw;
    return nullptr;
  }
  return seconds;
}

namespace {

SharedRows trained_rows(const Model& model, const Dataset& train, const data::OwnUsers& own) {
  return with_more_rows(own_rows(train, own), own.numbers.count(model.users.rows()), model.items.rows());
}

void measure_finished(Model& model, const TrainingSetup& setup, const LoadedData& data, const DatedRows& trained,
                      TrainingOutcome& outcome, Engine& engine, const Log& log) {
  const TrainOptions& options = setup.options;
  const data::OwnUsers& own = trained.own;
  const CompressedRows& seen = trained.by_user.rows;
  const auto in_model = [&](const LoadedSet& warm, const LoadedSet& cold) -> std::optional<HeldOut> {
    const LoadedSet& set = warm.is_there() ? warm : cold;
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
  if (outcome.test && (may_be_later || setup.rules.keep_times))
    outcome.recent_popularity = evaluate_recent_popularity(model, *outcome.test, seen, options.metrics, own);
  // Nobody is kept waiting for metrics after a stop.
  if (!rewrites_rows(setup.config, data) || own.team.any(result.was_stopped)) return;
  const auto measure = [&](const HeldOut& part) -> std::optional<MetricValues> {
    if (has_ranking(options.metrics) && !own.team.any(part.facts().has_known_user)) return std::nullopt;
    return measure_model(model, part, seen, options.metrics, options.clip_to_range, engine.backend(), own);
  };
  if (const auto validation = in_model(data.validation, data.cold_validation))
    result.final_validation = measure(*validation);
  if (!outcome.test) return;
  result.final_test = measure(*outcome.test);
  model.metrics_json = settled_metrics(result.final_test);
  if (!result.final_test) return;
  EvaluationTask task{*outcome.test, {}, seen, {}, options.metrics, options.clip_to_range};
  task.own = own;
  task.item_content = [&rows = model.features_of(Side::kItems).rows.rows] {
    return rows.rows > 0 ? local_rows(rows, std::array{RowRange{0, rows.rows}}) : CompressedMatrix();
  };
  outcome.popularity = evaluate_baselines(model, task, {}, engine.pool(), Log()).popularity;
  outcome.parts = evaluate_parts(model, task, engine.backend(), engine.pool());
}

}  // namespace

void complete_rows(Model& model, const Config& config, const Dataset& train, const TrainingFeatures& features,
                   DatedRows& data, ThreadPool& pool, const Log& log) {
  add_features(model, features, train, train_options(config), pool, data.own);
  data.by_user = trained_rows(model, train, data.own);
  adjust_model(model, config, data, pool, log);
  // A single worker that saves a failed job has no memory for all users, and reads them only once.
  if (config.model.recency > 0.0 && data.own.team.size() > 1) hold_own_users(model, data.own);
}

void finish_model(Model& model, const TrainingSetup& setup, const LoadedData& data, bool keeps_seen,
                  TrainingOutcome* outcome, Engine& engine, const Log& log, const data::OwnUsers& own) {
  model.seen = nullptr;
  const bool is_rewritten = rewrites_rows(setup.config, data);
  DatedRows trained{{}, nullptr, own};
  if (outcome != nullptr || is_rewritten)
    trained.seconds = training_times(setup.config, data.train, data.stored.get(), own);
  if (trained.seconds || is_rewritten) {
    complete_rows(model, setup.config, data.train, data.features, trained, engine.pool(), log);
    trained.seconds = nullptr;
    if (!data.counts.filtered_items.empty()) change_adjustments(model).filtered_items = data.counts.filtered_items;
    if (outcome != nullptr) measure_finished(model, setup, data, trained, *outcome, engine, log);
  } else if (keeps_seen) {
    trained.by_user = trained_rows(model, data.train, own);
  }
  if (keeps_seen)
    model.seen = std::make_shared<const SeenItems>(
        SeenItems{trained.by_user, data.untrained(model.user_ids, model.item_ids, own)});
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (const auto& features = data.features.of(side)) spell_cold_ids(model, side, features->cold.ids);
  }
}

}  // namespace concerto
