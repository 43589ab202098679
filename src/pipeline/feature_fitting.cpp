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
  return {std::make_shared<const FeatureMap>(std::move(map)), {}, table.rows()};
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

void warn_of_unnamed_entries(const HeldOut& test, const Log& log) {
  if (test.named_unknown.size() == test.unknown.size()) return;
  log.warn(
      fmt::format("{} test interactions count as unknown, because prepared data does not store the ids of cold users "
                  "and items; pass the test set as a file",
                  test.unknown.size()));
}

void require_warm_validation(const SharedHeldOut& validation, const Dataset& train, const Config& config) {
  if (config.solver.stop_after == 0 || is_measured_in_training(validation, train, config.data)) return;
  throw Error(ErrorCode::kBadInput,
              "the validation set has only cold users or items, which are measured after training; pass a file with "
              "warm ones as data.validation, or turn early stopping off",
              "solver.stop_after");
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

CompressedMatrix item_content(const Model& model, const TrainingFeatures& features) {
  const std::optional<LoadedFeatures>& loaded = features.of(Side::kItems);
  if (!loaded) return {};
  std::vector<RowIndex> cold_places(model.item_ids.size(), kNoRow);
  for (RowIndex k = 0; k < loaded->cold.ids.size(); ++k)
    cold_places[model.item_ids.find(loaded->cold.ids[k]).value()] = k;
  CompressedMatrix all{model.item_ids.size(), loaded->encoding.features(), {0}, {}, {}};
  for (RowIndex item = 0; item < all.rows; ++item) {
    const bool is_cold = cold_places[item] != kNoRow;
    const CompressedRows from = is_cold ? loaded->cold.features.view() : loaded->trained->by_row.view();
    if (const RowIndex row = is_cold ? cold_places[item] : item; row < from.rows) {
      all.columns.insert(all.columns.end(), from.row_columns(row).begin(), from.row_columns(row).end());
      all.values.insert(all.values.end(), from.row_values(row).begin(), from.row_values(row).end());
    }
    all.offsets.push_back(all.columns.size());
  }
  return all;
}

FeatureMeasures measure_with_features(const Model& model, const TrainingFeatures& features, const HeldOut& held_out,
                                      const SharedRows& trained, const TrainOptions& options, Backend& backend,
                                      ThreadPool& pool) {
  FeatureMeasures measures{with_cold_entries(held_out, model)};
  const HeldOut& test = measures.held_out;
  if (has_ranking(options.metrics) && !test.facts().has_known_user) return measures;
  const SharedRows seen = with_more_rows(trained, model.user_ids.size(), model.item_ids.size());
  measures.all = measure_model(model, test, seen.rows, options.metrics, options.clip_to_range, backend);
  const EvaluationTask task{test,
                            {},
                            seen.rows,
                            {},
                            options.metrics,
                            options.clip_to_range,
                            false,
                            [&] { return item_content(model, features); }};
  measures.popularity = evaluate_baselines(model, task, {}, pool, Log()).popularity;
  measures.parts = evaluate_parts(model, task, backend, pool);
  return measures;
}

}  // namespace concerto
