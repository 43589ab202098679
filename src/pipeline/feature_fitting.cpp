// See feature_fitting.hpp.
#include "pipeline/feature_fitting.hpp"

#include <algorithm>
#include <memory>
#include <numeric>
#include <set>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "pipeline/cold_calibration.hpp"
#include "pipeline/cold_evaluation.hpp"
#include "pipeline/evaluation.hpp"
#include "pipeline/trained_model.hpp"
#include "recommend/cold_rows.hpp"
#include "setup/model/more_rows.hpp"
#include "train/features/row_priors.hpp"
#include "train/solvers/support.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kFinalRidgeSteps = 50;

SideFeatures fit_side(const Model& model, Side side, const LoadedFeatures& loaded, const Dataset& train,
                      const TrainOptions& options, const ModelConfig& config, ThreadPool& pool) {
  const FactorTable& table = side == Side::kUsers ? model.users : model.items;
  Ridge ridge(loaded.trained, regression_weights(train, side, options), table.shape(), options.feature_regularization,
              pool.size());
  if (side == Side::kUsers && model.read_users) {
    std::vector<float> sums(ridge.right_side_floats());
    for (const RowRange rows : user_batches(model)) ridge.add_right_side(model.read_users(rows), 0, rows, sums);
    ridge.fit(sums, kFinalRidgeSteps);
  } else {
    ridge.fit(table, kFinalRidgeSteps);
  }
  FeatureMap map{loaded.encoding, std::move(ridge).take_map()};
  map.strength = takes_priors(options.solver) ? static_cast<float>(options.feature_strength) : 1.0F;
  if (side == Side::kItems && model.objective.is_implicit())
    calibrate_items(model, loaded.trained->by_row.view(), train.lengths(side), config, map);
  SideFeatures features{std::make_shared<const FeatureMap>(std::move(map)), {}, table.rows()};
  // The features of users may be personal, so they are kept only if updates need them.
  if (side == Side::kItems || takes_priors(options.solver))
    features.rows = {loaded.trained->by_row.view(), loaded.trained};
  return features;
}

}  // namespace

bool is_measured_in_training(const SharedHeldOut& held_out, const Dataset& train, const DataConfig& data) {
  if (!held_out.is_there() || (data.item_features.empty() && data.user_features.empty())) return true;
  // If ids are indices, a cold one has a row too.
  const HeldOut whole = held_out.of_users(std::vector<RowRange>{{0, train.users().size()}}, false);
  const auto is_warm_item = [&train](RowIndex item) { return train.items().is_used(item); };
  for (RowIndex user = 0; user < whole.known.rows; ++user) {
    if (train.users().is_used(user) && std::ranges::any_of(whole.known.view().row_columns(user), is_warm_item))
      return true;
  }
  return false;
}

void add_features(Model& model, const TrainingFeatures& features, const Dataset& train, const TrainOptions& options,
                  const ModelConfig& config, ThreadPool& pool) {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const std::optional<LoadedFeatures>& loaded = features.of(side);
    if (!loaded) continue;
    model.features[static_cast<std::size_t>(side)] = fit_side(model, side, *loaded, train, options, config, pool);
    add_cold_rows(model, side, loaded->cold, loaded->source);
  }
}

HeldOut with_cold_entries(const HeldOut& held_out, const Model& model) {
  const CompressedRows known = held_out.known.view();
  const bool has_names = held_out.named_unknown.size() == held_out.unknown.size();
  HeldOut all{{model.user_ids.size(), model.item_ids.size(), {0}, {}, {}},
              has_names ? std::vector<UnknownEntry>() : held_out.unknown};
  std::vector<std::tuple<RowIndex, RowIndex, float>> entries;
  std::set<std::string_view> strangers;
  for (const NamedEntry& entry : held_out.named_unknown) {
    const RowIndex user = model.user_ids.find(entry.user).value_or(kNoRow);
    const RowIndex item = model.item_ids.find(entry.item).value_or(kNoRow);
    if (user == kNoRow) strangers.insert(entry.user);
    if (user == kNoRow || item == kNoRow) {
      all.unknown.push_back({user, item, entry.value});
    } else {
      entries.emplace_back(user, item, entry.value);
    }
  }
  all.unknown_users = has_names ? strangers.size() : held_out.unknown_users;
  for (RowIndex user = 0; user < known.rows; ++user) {
    for (EntryIndex e = known.offsets[user]; e < known.offsets[user + 1]; ++e)
      entries.emplace_back(user, known.columns[e], known.value(e));
  }
  std::ranges::sort(entries);
  all.known.offsets.resize(all.known.rows + std::size_t{1});
  for (const auto& [user, item, value] : entries) {
    ++all.known.offsets[user + std::size_t{1}];
    all.known.columns.push_back(item);
    if (!model.values_ignored) all.known.values.push_back(value);
  }
  std::partial_sum(all.known.offsets.begin(), all.known.offsets.end(), all.known.offsets.begin());
  return all;
}

void load_run_features(const Config& config, SharedData& data, ThreadPool& pool, const Log& log) {
  data.features = load_features(config, data.train, pool, log, data.read_as.columns);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const std::optional<LoadedFeatures>& loaded = data.features.of(side);
    if (!loaded) continue;
    data.parts.push_back(
        {side == Side::kUsers ? "data.user_features" : "data.item_features", data.features.digest(side),
         fmt::format("{} values of {} features", loaded->trained->by_row.columns.size(), loaded->encoding.features())});
  }
  if (!is_measured_in_training(data.test, data.train, config.data)) std::swap(data.test, data.cold_test);
  if (is_measured_in_training(data.validation, data.train, config.data)) return;
  std::swap(data.validation, data.cold_validation);
  if (config.solver.stop_after == 0) return;
  throw Error(ErrorCode::kBadInput,
              "the validation set has only cold users or items, which are measured after training; pass a file with "
              "warm ones as data.validation, or turn early stopping off",
              "solver.stop_after");
}

void finish_features(Model& model, const TrainingSetup& setup, const SharedData& data, TrainingOutcome& outcome,
                     Engine& engine, const Log& log) {
  if (data.features.empty()) return;
  const TrainOptions& options = setup.options;
  add_features(model, data.features, data.train, options, setup.config.model, engine.pool());
  const auto in_model = [&](const SharedHeldOut& warm, const SharedHeldOut& cold,
                            const std::vector<NamedEntry>& named) -> std::optional<HeldOut> {
    const SharedHeldOut& shared = warm.is_there() ? warm : cold;
    if (!shared.is_there()) return std::nullopt;
    HeldOut whole = shared.of_users(std::vector<RowRange>{{0, data.train.lengths(Side::kUsers).rows}}, true);
    whole.named_unknown = named;
    whole.unknown_users = shared.facts().unknown_users;
    if (named.size() != whole.unknown.size()) {
      log.warn(
          fmt::format("{} test interactions count as unknown, because prepared data does not store the ids of cold "
                      "users and items; pass the test set as a file",
                      whole.unknown.size()));
    }
    return with_cold_entries(whole, model);
  };
  outcome.test = in_model(data.test, data.cold_test, data.named_test);
  TrainResult& result = outcome.result;
  if (result.was_stopped) return;  // Nobody is kept waiting for metrics.
  log_share_of_cold_items(model, data.train, log);
  const std::optional<HeldOut> validation = in_model(data.validation, data.cold_validation, data.named_validation);
  if (!validation && !outcome.test) return;
  const SharedRows seen = with_more_rows(data.train.all_by_user(), model.user_ids.size(), model.item_ids.size());
  const auto measure = [&](const HeldOut& part) -> std::optional<MetricValues> {
    if (has_ranking(options.metrics) && !part.facts().has_known_user) return std::nullopt;
    return measure_model(model, part, seen.rows, options.metrics, options.clip_to_range, engine.backend());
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
  outcome.parts = evaluate_parts(model, task, engine.backend(), engine.pool());
}

}  // namespace concerto
