// Computes statistics of the training data, and chooses unset hyperparameters.
#include "load/fitted_settings.hpp"

#include <algorithm>
#include <cmath>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "base/checksum.hpp"
#include "data/outliers/extremes.hpp"
#include "data/partition.hpp"
#include "model/lineage.hpp"
#include "model/manifest.hpp"
#include "model/snapshot/snapshot.hpp"
#include "train/solvers/support.hpp"

namespace concerto {
namespace {

constexpr EntryIndex kValueSampleSize = EntryIndex{1} << 20;

/// Returns the leading whole chunks of users that together have at least `kValueSampleSize` interactions, or all users.
RowRange value_sample_rows(const RowLengths& users) {
  RowIndex chunk = 0;
  RowIndex end = 0;
  while (end < users.rows && users.offsets[end] < kValueSampleSize) end = chunk_range(users.rows, chunk++).end;
  return {0, end};
}

}  // namespace

DataShape measure_data_shape(const Dataset& train, const ModelConfig& model, std::span<const float> values) {
  DataShape shape;
  const RowLengths users = train.lengths(Side::kUsers);
  shape.users = users.rows_with_entries();
  shape.items = train.lengths(Side::kItems).rows_with_entries();
  shape.entries = train.entries();
  const RowLengths items = train.lengths(Side::kItems);
  for (RowIndex item = 0; item < items.rows && shape.entries > 0; ++item) {
    const auto count = static_cast<double>(items.count(item));
    shape.item_crowd += count * count / static_cast<double>(shape.entries);
  }
  if (!train.has_values() || shape.entries == 0) return shape;
  const std::vector<RowRange> sample = {value_sample_rows(users)};
  const CompressedMatrix read = values.empty() ? train.rows(Side::kUsers, sample) : CompressedMatrix{};
  values = values.empty() ? std::span(read.values) : values.first(users.offsets[sample.front().end]);
  std::vector<float> capped;
  if (const data::OrdinaryRange range = data::ordinary_range(values, model.objective == "explicit");
      range.has_outliers) {
    capped.reserve(values.size());
    for (const float value : values) capped.push_back(std::clamp(value, range.low, range.high));
    values = capped;
  }
  const auto count = static_cast<double>(values.size());
  double sum = 0.0;
  double sizes = 0.0;
  for (const float value : values) {
    sum += value;
    sizes += std::fabs(value);
  }
  const double mean = sum / count;
  double squares = 0.0;
  for (const float value : values) squares += (value - mean) * (value - mean);
  shape.value_size = sizes / count;
  shape.value_stddev = std::sqrt(squares / count);
  return shape;
}

Config with_warm_start_shape(Config config) {
  if (config.model.warm_start.empty()) return config;
  const model::Manifest warm = load_manifest(config.model.warm_start);
  const auto take = [&config](std::string_view key, auto& place, auto value) {
    if (std::erase(config.unnamed, key) > 0) place = value;
  };
  take("model.rank", config.model.rank, warm.rank);
  if (config.model.objective == "explicit") take("model.biases", config.model.biases, warm.objective.biases);
  return config;
}

Config with_inner_solver_from(Config config, const Config& earlier) {
  const std::string& inner = earlier.solver.inner;
  if (inner != "cholesky" && std::erase(config.unnamed, "solver.inner") > 0) config.solver.inner = inner;
  return config;
}

Config with_settings_from(Config config, const StoredConfig& stored) {
  ModelConfig& model = config.model;
  const ModelConfig& earlier = stored->model;
  if (stored.empty() || earlier.objective != model.objective) return config;
  const auto is_chosen = [&](const char* key) { return model.automatic && std::ranges::count(config.named, key) == 0; };
  if (is_chosen("model.trend")) model.trend = earlier.trend;
  if (is_chosen("model.recency")) model.recency = earlier.recency;
  if (is_chosen("model.repeat_weight") && model.repeats && config.output.keep_seen)
    model.repeat_weight = earlier.repeat_weight;
  if (is_chosen("model.repeat_half_life")) model.repeat_half_life = earlier.repeat_half_life;
  if (is_chosen("model.bestseller_weight") && model.repeat_weight > 0.0)
    model.bestseller_weight = earlier.bestseller_weight;
  if (is_chosen("model.cold_share")) model.cold_share = earlier.cold_share;
  if (is_chosen("model.feature_strength")) model.feature_strength = earlier.feature_strength;
  if (model.loss == "auto" || is_chosen("model.loss"))
    config = with_loss(std::move(config), std::string(loss_named(earlier.loss).name));
  if (model.loss != earlier.loss) return config;
  if (std::ranges::count(config.named, "model.center") == 0) model.center = earlier.center;
  return with_earlier_values(with_inner_solver_from(std::move(config), *stored), *stored);
}

TrainOptions train_options_of(const Model& model) {
  TrainOptions options;
  options.objective = model.objective;
  options.rank = model.items.rank();
  options.solver = solver_named(loss_of(model.objective).name, model.config->solver.kind).kind;
  options.nonnegative = model.objective.nonnegative || model.config->model.nonnegative;
  return options;
}

TrainOptions fold_in_options_of(const Model& model) {
  TrainOptions options = train_options_of(model);
  if (options.nonnegative && !model.objective.nonnegative) {
    const std::string& version = model.trained.version;
    options.nonnegative = !version.empty() && version != "0.1.0" && version != "0.2.0" && version != "0.3.0";
  }
  return options;
}

std::string settings_for_checkpoint(const Config& config, const Lineage* lineage) {
  std::string json = config_to_json(config);
  if (lineage == nullptr || config.model.warm_start.empty()) return json;
  if (const auto digest = lineage->digest_at(split_reference(config.model.warm_start).directory))
    json.insert(1, fmt::format(R"("started_from":{{"checksum":"{}"}},)", checksum_text(*digest)));
  return json;
}

bool was_updated_since(const StoredConfig& checkpoint, const std::string& warm_start) {
  const std::filesystem::path directory = split_reference(warm_start).directory;
  if (checkpoint.started_from().empty() || warm_start.empty() || !is_model(directory)) return false;
  const model::Manifest manifest = load_manifest(directory);
  return manifest.trained.trained_at && checksum_text(manifest.digest) != checkpoint.started_from();
}

StoredConfig settings_of_checkpoint(const std::string& folder) {
  for (const SnapshotEntry& entry : list_snapshots(folder)) {
    try {
      if (!entry.is_set_aside) return StoredConfig(read_snapshot(entry.path).head.config);
    } catch (const Error&) {  // NOLINT(bugprone-empty-catch): resuming reports the damage
    }
  }
  return {};
}

Config fit_settings(Config config, const Dataset& train, std::span<const float> values) {
  const ModelConfig model = config.model;
  return fit_to_data(with_warm_start_shape(std::move(config)), measure_data_shape(train, model, values));
}

bool has_plain_implicit_loss(const Config& config) {
  return config.model.objective == "implicit" && config.model.loss == "squared" && !config.model.automatic &&
         !config.solver.refit && config.data.user_features.empty() && config.data.item_features.empty();
}

}  // namespace concerto
