// Repeats a model's split on a history (see update_history.hpp).
#include "recommend/update/update_history.hpp"

#include <cmath>

#include "config/period.hpp"
#include "data/dataset/split.hpp"
#include "data/times/log_end.hpp"
#include "recommend/histories.hpp"
#include "setup/data/training_data.hpp"
#include "setup/json_text.hpp"

namespace concerto {

RawRatings without_held_out(RawRatings history, const Model& model, ThreadPool& pool) {
  const std::string& config = model.config_json;
  DataConfig settings;
  if (json_string_at(config, "/data/split/by")) {
    SplitConfig& split = settings.split.emplace();
    split.test = json_number(config, "/data/split/test").value_or(0.0);
    split.period = json_string_at(config, "/data/split/test").value_or("");
    split.by = json_string_at(config, "/data/split/by").value_or(split.by);
    split.seed = static_cast<std::uint64_t>(json_number(config, "/data/split/seed").value_or(1.0));
  }
  if (json_flag(config, "/solver/refit") != true) {
    settings.validation_share = json_number(config, "/data/validation").value_or(0.0);
    if (const auto text = json_string_at(config, "/data/validation"); text && config::parse_period(*text))
      settings.validation_period = *text;
  }
  const auto [test, validation] = held_out_splits(settings);
  if ((!test && !validation)) return history;

  DatasetOptions rules = history_rules(model, history);
  rules.min_item_entries = static_cast<std::uint32_t>(json_number(config, "/data/min_count").value_or(1.0));
  BuildCounts counts;
  std::vector<Part> parts;
  try {
    (void)data::cap_late_times(history, history.times);
    parts = assign_parts(history, rules, counts, test, validation, pool);
  } catch (const Error&) {
    return history;  // The history has no timestamps, or lacks the held-out period.
  }
  RawRatings part = history;
  keep_training_part(part, parts);
  const double trained = json_number(model.trained_json, "/entries").value_or(0.0);
  const auto misfit = [&](const RawRatings& raw) {
    const HeldOut pairs = build_held_out(raw, model.user_ids, model.item_ids, rules, pool);
    return std::fabs(static_cast<double>(pairs.known.columns.size()) - trained);
  };
  return part.size() > 0 && misfit(part) < misfit(history) ? std::move(part) : std::move(history);
}

}  // namespace concerto
