// From a training's result to a model.
#include "pipeline/trained_model.hpp"

#include <algorithm>
#include <limits>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "setup/data/reading_rules.hpp"
#include "setup/json_text.hpp"

namespace concerto {
namespace {

std::string settled_metrics(const std::optional<MetricValues>& measured) {
  if (!measured) return "{}";
  MetricValues settled = *measured;
  for (auto& [name, value] : settled.values) value = std::stod(fmt::format("{:.9g}", value));
  return metrics_to_json(settled);
}

}  // namespace

Model trained_model(TrainResult& result, const TrainOptions& options, const Dataset& train, const Config& config) {
  Model model;
  model.objective = options.objective;
  model.objective.mean = result.mean;
  model.users = std::move(result.users);
  model.items = std::move(result.items);
  // What values there are may be weights of the entries' age alone.
  model.values_ignored = !train.has_values() || !reading_rules(config.model).use_values;
  model.lowest_value = result.lowest_value;
  model.highest_value = result.highest_value;
  model.config_json = config_to_json(config);
  model.metrics_json = settled_metrics(result.final_test);
  model.key = AtRestKey::held_or_read(config.security.at_rest_key);
  return model;
}

void add_training_facts(const DataSource& source, const Dataset& train, std::uint32_t epochs, Model& model) {
  constexpr EntryIndex kMostCount = std::numeric_limits<std::uint32_t>::max();
  model.user_ids = train.users();
  model.item_ids = train.items();
  model.trained_json = provenance_json(source, train, epochs);
  const RowLengths items = train.lengths(Side::kItems);
  model.item_counts.resize(items.rows);
  for (RowIndex item = 0; item < items.rows; ++item) {
    model.item_counts[item] = static_cast<std::uint32_t>(std::min<EntryIndex>(items.count(item), kMostCount));
  }
}

}  // namespace concerto
