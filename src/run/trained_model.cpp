// Turns the result of training into a model (see trained_model.hpp).
#include "run/trained_model.hpp"

#include <algorithm>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "config/paths.hpp"
#include "load/reading_rules.hpp"

namespace concerto {

NamedMetrics rounded_metrics(const std::optional<MetricValues>& measured) {
  NamedMetrics metrics = measured ? measured->values : NamedMetrics();
  for (auto& [name, value] : metrics) value = std::stod(fmt::format("{:.9g}", value));
  return metrics;
}

std::vector<std::string> model_keys(std::vector<std::string> keys) {
  std::erase_if(keys, [](const std::string& key) {
    if (key.starts_with("data.event_")) return true;
    if (key.starts_with("data.")) {
      return key != "data.validation" && std::ranges::count(inputs_of({}), key, &NamedPath::what) > 0;
    }
    if (key.starts_with("output.")) return key != "output.keep_seen" && key != "output.publish_if";
    return !key.starts_with("model.") && !key.starts_with("solver.") && !key.starts_with("evaluate.");
  });
  std::ranges::sort(keys);
  return keys;
}

Model trained_model(TrainResult& result, const TrainOptions& options, const Dataset& train, const Config& config) {
  Model model;
  model.objective = options.objective;
  model.objective.mean = result.mean;
  model.users = std::move(result.users);
  model.items = std::move(result.items);
  // `train` can have values even if those of the input were ignored, because time decay stores its weights as values.
  model.values_ignored = !train.has_values() || !reading_rules(config.model).use_values;
  model.lowest_value = result.lowest_value;
  model.highest_value = result.highest_value;
  model.config = StoredConfig(config_to_json(config));
  model.given_keys = model_keys(config.named);
  model.metrics = rounded_metrics(result.final_test);
  model.key = AtRestKey::held_or_read(config.security.at_rest_key);
  return model;
}

void add_training_facts(const DataSource& source, const Dataset& train, std::uint32_t epochs, Model& model,
                        bool with_user_ids) {
  constexpr EntryIndex kMostCount = std::numeric_limits<std::uint32_t>::max();
  if (with_user_ids) model.user_ids = train.users();
  model.item_ids = train.items();
  record_training(model.trained, source, train);
  model.trained.epochs = epochs;
  train.drop_pages();
  const RowLengths items = train.lengths(Side::kItems);
  model.item_counts.resize(items.rows);
  for (RowIndex item = 0; item < items.rows; ++item) {
    model.item_counts[item] = static_cast<std::uint32_t>(std::min<EntryIndex>(items.count(item), kMostCount));
  }
}

void TrainingOutcome::mark_as_refit(const TrainResult& first, EntryIndex entries) {
  refit = {result.epochs, entries};
  if (!first.epochs.empty()) result.epochs = first.epochs;  // A worker that joined late may have no history.
  result.stopped_early = first.stopped_early;
  result.converged = first.converged;
  if (!result.was_stopped) result.final_validation = first.final_validation;
}

}  // namespace concerto
