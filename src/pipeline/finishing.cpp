// See finishing.hpp.
#include "pipeline/finishing.hpp"

#include <utility>

#include <fmt/format.h>

#include "data/text/time_scale.hpp"
#include "data/timeline/timeline.hpp"
#include "pipeline/cold_evaluation.hpp"
#include "pipeline/evaluation.hpp"
#include "pipeline/feature_fitting.hpp"
#include "pipeline/measuring.hpp"
#include "recommend/cold_rows.hpp"
#include "setup/model/more_rows.hpp"
#include "setup/train_options.hpp"

namespace concerto {

bool rewrites_rows(const Config& config, const TrainingFeatures& features) {
  return !features.empty() || config.model.uses_times();
}

std::shared_ptr<const std::vector<double>> training_times(const Config& config, const Dataset& train) {
  const ReadingRules rules = reading_rules(config);
  const bool are_wanted =
      rules.is_implicit && rules.wants_times && do_times_fit(train.entries(), {config.compute.memory_limit_bytes});
  if (!rules.keep_times && !are_wanted) return nullptr;
  const std::vector<std::int64_t> read = train.times().empty() ? train.all_times() : std::vector<std::int64_t>();
  const std::vector<std::int64_t>& times = read.empty() ? train.times().times : read;
  if (times.empty() && !rules.keep_times) return nullptr;
  if (times.empty())
    throw Error(ErrorCode::kBadInput, "timestamps are required, but the data has none; select its time column",
                rules.key_of_times);
  if (!config.model.trend.empty()) (void)data::TimeScale(times, parse_duration(config.model.trend, ""), "model.trend");
  try {
    return std::make_shared<const std::vector<double>>(data::seconds_of(times));
  } catch (const Error&) {
    if (rules.keep_times) throw;
    return nullptr;
  }
}

SharedRows complete_rows(Model& model, const Config& config, const Dataset& train, const TrainingFeatures& features,
                         ThreadPool& pool, const Log& log, const std::shared_ptr<const std::vector<double>>& seconds) {
  DatedRows dated{{}, seconds ? seconds : training_times(config, train)};
  add_features(model, features, train, train_options(config), pool);
  dated.by_user = with_more_rows(train.all_by_user(), model.user_ids.size(), model.item_ids.size());
  adjust_model(model, config, dated, pool, log);
  return dated.by_user;
}

namespace {

void complete_and_measure(Model& model, const TrainingSetup& setup, const LoadedData& data, TrainingOutcome& outcome,
                          Engine& engine, const Log& log) {
  const bool is_changed = rewrites_rows(setup.config, data.features);
  auto seconds = training_times(setup.config, data.train);
  if (!is_changed && !seconds) return;
  const TrainOptions& options = setup.options;
  const SharedRows seen = complete_rows(model, setup.config, data.train, data.features, engine.pool(), log,
                                        std::exchange(seconds, nullptr));
  if (!data.counts.filtered_items.empty()) change_adjustments(model).filtered_items = data.counts.filtered_items;
  const auto in_model = [&](const LoadedSet& warm, const LoadedSet& cold) -> std::optional<HeldOut> {
    const LoadedSet& set = warm.is_there() ? warm : cold;
    if (!set.is_there()) return std::nullopt;
    HeldOut whole = set.read_all();
    if (data.features.empty()) return whole;
    if (whole.named_unknown.size() != whole.unknown.size()) {
      log.warn(
          fmt::format("{} test interactions count as unknown, because this prepared directory does not store the ids "
                      "of cold users and items; prepare it again, or pass the test set as a file",
                      whole.unknown.size()));
    }
    return with_cold_entries(whole, model);
  };
  outcome.test = in_model(data.test, data.cold_test);
  TrainResult& result = outcome.result;
  const DataConfig& source = setup.config.data;
  const bool may_be_later = !source.splits_test() || splits_by_time(source);
  if (outcome.test && (may_be_later || setup.rules.keep_times))
    outcome.recent_popularity = evaluate_recent_popularity(model, *outcome.test, seen.rows, options.metrics);
  if (!is_changed || result.was_stopped) return;  // Nobody is kept waiting for metrics.
  const std::optional<HeldOut> validation = in_model(data.validation, data.cold_validation);
  const auto measure = [&](const HeldOut& part) -> std::optional<MetricValues> {
    if (has_ranking(options.metrics) && !part.facts().has_known_user) return std::nullopt;
    return measure_model(model, part, seen.rows, options.metrics, options.clip_to_range, engine.ranker());
  };
  if (validation) result.final_validation = measure(*validation);
  if (!outcome.test) return;
  result.final_test = measure(*outcome.test);
  model.metrics_json = settled_metrics(result.final_test);
  if (!result.final_test) return;
  EvaluationTask task{*outcome.test, {}, seen.rows, {}, options.metrics, options.clip_to_range};
  task.item_content = [&rows = model.features_of(Side::kItems).rows.rows] {
    return rows.rows > 0 ? local_rows(rows, std::array{RowRange{0, rows.rows}}) : CompressedMatrix();
  };
  outcome.popularity = evaluate_baselines(model, task, {}, engine.pool(), Log()).popularity;
  outcome.parts = evaluate_parts(model, task, engine.ranker(), engine.pool());
}

}  // namespace

void finish_model(Model& model, const TrainingSetup& setup, const LoadedData& data, TrainingOutcome& outcome,
                  Engine& engine, const Log& log) {
  complete_and_measure(model, setup, data, outcome, engine, log);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (const auto& features = data.features.of(side)) spell_cold_ids(model, side, features->cold.ids);
  }
}

}  // namespace concerto
