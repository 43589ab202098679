// Builds a `Config` from individual keys. Names are checked as they are added, and values once all keys are known.
#include "config/config_builder.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "config/suggestions.hpp"
#include "config/values.hpp"
#include "keys/keys.hpp"
#include "table/reader.hpp"

namespace concerto::config {
namespace {

[[noreturn]] void reject_unknown(const Entry& entry) {
  if (entry.name.starts_with("replication.items.hot") || entry.name.starts_with("replication.users.hot"))
    entry.fail("has been removed, because popular rows are solved from sums at every level; delete it");
  if (entry.name == "replication.sentinel.max_loss_gap")
    entry.fail("has been removed, because a worker that has fallen behind catches up before it computes; delete it");
  throw Error(ErrorCode::kBadInput,
              entry.value.is_object() ? fmt::format("unknown table [{}]{}", entry.name, table_hint(entry.name))
                                      : fmt::format("unknown key {}{}", entry.name, key_hint(entry.name)),
              entry.where);
}

/// Returns true for a known table and false for a known key. Throws for an unknown name, or if a table is given a plain
/// value or a key is given a table.
bool is_known_table(const Entry& entry) {
  const bool is_table = entry.value.is_object();
  if (!is_key_or_table(entry.name)) reject_unknown(entry);
  if (find_key(entry.name) == nullptr) {
    if (!is_table) entry.reject_type("a table");
    return true;
  }

  if (is_table && entry.name == "data.events")
    entry.fail(R"(must be a string, such as "view=1,purchase=10", not a table)");
  if (is_table) entry.fail("is a key, not a table");
  return false;
}

/// Chooses the initial consistency level. With `replication.control = "sentinel"`, the default is "eventual", because
/// at "strong" replicas have no drift to monitor. With "auto", it is "eventual" unless a bound is given.
void choose_initial_level(Config& config, bool is_named) {
  ReplicationConfig& run = config.replication;
  if (run.control == "sentinel" && !is_named) run.level = "eventual";
  if (run.control != "auto" || run.level == "bounded") return;
  run.level = std::ranges::contains(config.named, "replication.max_lag") ? "bounded" : "eventual";
  std::erase(config.named, "replication.level");  // The user did not choose this level.
}

void set_implied_keys(Config& config, const Places& places) {
  if (config.model.trend == "none") config.model.trend.clear();
  std::optional<SplitConfig>& split = config.data.split;
  const bool has_period = split && !(split->period + config.data.validation_period).empty();
  if (has_period && !places.contains("data.split.by")) split->by = "time";
  if (config.model.automatic && config.data.has_validation() && !places.contains("solver.refit"))
    config.solver.refit = true;
}

/// Checks the event weights, and sets the keys that they imply.
void apply_events(Config& config, const Places& places) {
  if (config.data.events.empty()) return;
  const std::string& where = places.find("data.events")->second;
  (void)EventWeights(config.data.events, where.empty() ? "data.events" : where);
  if (!places.contains("model.objective")) config.model.objective = "implicit";
  if (!places.contains("model.values") && config.model.objective == "implicit") config.model.values = "weight";
}

}  // namespace

ConfigBuilder::ConfigBuilder(Config config, Config defaults) {
  defaults.model.objective = ModelConfig().objective;
  if (!defaults.data.split) defaults.data.split.emplace();
  const std::vector<Key> usual = keys_of(defaults);
  for (const Key& key : keys_of(config)) {
    const Json value = value_of(key);
    const bool differs = value != value_of(*std::ranges::find(usual, key.name, &Key::name));
    if (!value.is_null() && (differs || std::ranges::count(config.named, key.name) > 0))
      add_with_table({std::string(key.name), value});
  }
}

void ConfigBuilder::add(const Entry& entry) {
  if (is_known_table(entry)) {
    if (entry.name.contains('.')) places_.insert_or_assign(entry.name, entry.where);
    return;
  }
  remove(entry.name);
  entries_.push_back(entry);
  const bool is_unset = entry.value.is_string() && entry.value.get_ref<const std::string&>().empty();
  if (!is_unset) places_.insert_or_assign(entry.name, entry.where);
}

void ConfigBuilder::add_with_table(const Entry& entry) {
  add(entry);
  const std::string parent(table_of(entry.name));
  if (parent.contains('.')) places_.try_emplace(parent, entry.where);
}

void ConfigBuilder::reset(const std::string& name, const std::string& where) {
  if (!is_key_or_table(name)) reject_unknown({name, {}, where});
  remove(name);
}

void ConfigBuilder::remove(const std::string& name) {
  const auto is_within = [&](const std::string& other) { return other == name || other.starts_with(name + "."); };
  std::erase_if(entries_, [&](const Entry& entry) { return is_within(entry.name); });
  std::erase_if(places_, [&](const auto& place) { return is_within(place.first); });
}

std::string ConfigBuilder::infer_objective(const std::function<ValueKind(const Config&)>& look) {
  if (has("model.objective") || has("data.events")) return {};
  ConfigBuilder implicit = *this;
  implicit.add({"model.objective", "implicit"});
  if (!has("model.auto")) implicit.add({"model.auto", true});
  try {
    const Config config = implicit.build(ConfigUse::kAny, "");
    const ValueKind kind = look(config);
    const bool is_asked_for = has("model.auto") && config.model.automatic;
    if (kind == ValueKind::kRatings || (kind == ValueKind::kAmounts && !is_asked_for)) return {};
  } catch (const Error&) {
    // Normally the error is left for the run to report. With these keys, the run would instead reject the objective,
    // which is misleading, so rethrow.
    if (has("model.auto") && (has("model.trend") || has("model.cold_share"))) throw;
    return {};
  }
  *this = std::move(implicit);
  return "the data has no column of ratings that vary, so it is trained as implicit feedback; to fit values as "
         "they are, pass --objective explicit and select them with --columns value=NAME";
}

void ConfigBuilder::require_choice_of_defaults(const ConfigBuilder& source) const {
  for (const char* const key : {"model.regularization", "solver.learning_rate"}) {
    if (!source.has(key) || !has(key) || has("model.defaults")) continue;
    (void)assigned();  // An invalid value is reported first.
    const std::string& where = source.places_.find(key)->second;
    throw Error(ErrorCode::kBadInput,
                fmt::format(R"({} needs model.defaults; set model.defaults = "fixed" if the value was tuned with the )"
                            R"(fixed defaults of the other hyperparameters, or "auto" to choose those from the data)",
                            key),
                where.empty() ? key : where);
  }
}

Config ConfigBuilder::assigned() const {
  Config result;
  for (const Entry& entry : entries_) {
    assign(key_of(result, entry.name), entry);
    result.named.push_back(entry.name);
  }
  return result;
}

Config ConfigBuilder::build(ConfigUse use, std::string_view name) const {
  Config result = assigned();
  choose_initial_level(result, places_.contains("replication.level"));
  apply_events(result, places_);
  set_implied_keys(result, places_);
  record_unset_keys(result, places_);
  check_consistent(result, places_);
  if (use == ConfigUse::kTraining) check_complete(result, name);
  return resolve_defaults(std::move(result));
}

}  // namespace concerto::config
