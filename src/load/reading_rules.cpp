// Translates configuration values into the options of the data layer.
#include "load/reading_rules.hpp"

#include <algorithm>
#include <array>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "config/parsing/condition.hpp"
#include "config/parsing/period.hpp"
#include "config/paths.hpp"
#include "data/prepared/stored_lines.hpp"
#include "load/prepared_source.hpp"
#include "table/layout/column_names.hpp"
#include "table/text/times.hpp"

namespace concerto {
namespace {

/// Returns the value of an enum whose `names` are listed in its order. Throws Error{kBadInput} at `key` for another
/// name.
template <class Enum>
Enum choice(std::string_view name, const auto& names, const char* key) {
  const auto found = std::ranges::find(names, name);
  if (found != names.end()) return static_cast<Enum>(found - names.begin());
  throw Error(ErrorCode::kBadInput, fmt::format("must be one of {}", fmt::join(names, ", ")),
              fmt::format(R"({} = "{}")", key, name));
}

constexpr std::array kDuplicatesNames{"sum", "last", "keep", "error"};
constexpr std::array kSplitNames{"random", "user", "last", "time", "new_items", "new_users"};
constexpr std::string_view kLastLine = "last_line";
constexpr std::string_view kLastBasket = "last_basket";

bool has_guessed_times(const ReadAs& read_as, const DataConfig& data) {
  return data.columns.time.empty() && !data::is_known_name(read_as.columns.time, data::ColumnRole::kTime);
}

/// Applies `suits_split_by_time` to `data.train`. A large file with a time column is accepted without being read,
/// because the split will report any problem with its timestamps.
bool file_suits_split_by_time(const DataConfig& data) {
  constexpr EntryIndex kMostLines = 1'000'000;
  ReadOptions options = layout_options(data);
  const ReadAs read_as = recognize(data.train, options);
  if (read_as.columns.time.empty()) return false;
  if (!has_guessed_times(read_as, data) || estimate_entries(data.train) > kMostLines) return true;
  options.keep_times = options.may_lack_values = true;
  ThreadPool pool(1);
  try {
    return suits_split_by_time(read_ratings(data.train, options, pool), data);
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kBadInput) throw;
    return false;
  }
}

}  // namespace

bool suits_split_by_time(const RawRatings& lines, const DataConfig& data) {
  if (lines.times.empty() || !has_guessed_times(lines.read_as, data)) return !lines.times.empty();
  return (data.missing == "skip" || std::ranges::none_of(lines.times, data::is_missing_time)) &&
         std::ranges::adjacent_find(lines.times, std::not_equal_to()) != lines.times.end();
}

DataSpec reading_rules(const ModelConfig& model) {
  DataSpec rules;
  rules.is_implicit = model.objective == "implicit";
  rules.use_values = !rules.is_implicit || model.values == "weight";
  rules.need_values = rules.use_values && !model.alpha;
  if (!model.half_life.empty()) rules.half_life_seconds = parse_duration(model.half_life, "model.half_life");
  rules.keep_times = model.uses_times();
  rules.nets_returns = rules.is_implicit && !model.alpha;
  if (model.repeat_weight > 0.0) rules.key_requiring_times = "model.repeat_weight";
  if (model.recency > 0.0) rules.key_requiring_times = "model.recency";
  if (!model.trend.empty()) rules.key_requiring_times = "model.trend";
  if (!model.half_life.empty()) rules.key_requiring_times = "model.half_life";
  rules.keeps_repeats = model.repeats;
  rules.is_automatic = model.automatic;
  return rules;
}

DataSpec reading_rules(const Config& config) {
  DataSpec rules = reading_rules(config.model);
  const DataConfig& data = config.data;
  rules.names_duplicates = std::ranges::count(config.named, "data.duplicates") > 0;
  const bool may_test_later = (data.split && data.split->by == "time") || !data.test.empty();
  const bool has_catalog = !data.item_features.empty();
  rules.wants_times =
      config.model.automatic || (rules.is_implicit && (may_test_later || has_catalog || config.model.repeats));
  for (const std::string& condition : config.output.publish_if) {
    const Condition::Reference reference = parse_condition(condition).reference;
    if (reference < Condition::Reference::kRecentPopularity) continue;
    if (reference == Condition::Reference::kOwnMostFrequent && !(rules.is_implicit && rules.keeps_repeats))
      throw Error(ErrorCode::kBadInput, "own_most_frequent needs implicit feedback and model.repeats = true",
                  "output.publish_if");
    if (!rules.is_implicit)
      throw Error(ErrorCode::kBadInput, R"(recent_popularity needs model.objective = "implicit")", "output.publish_if");
    rules.keep_times = true;
    rules.key_requiring_times = "output.publish_if";
  }
  return rules;
}

Config with_data_defaults(Config config, std::optional<bool> has_times) {
  DataConfig& data = config.data;
  const bool is_open = std::ranges::count(config.named, "data.split.by") == 0;
  if (!has_times && Dataset::is_prepared(data.train)) {
    ThreadPool pool(1);
    const SharedKey key = AtRestKey::held_or_read(config.security.at_rest_key);
    const PreparedSource source(data.train, pool);
    source.complete_settings(config);
    if (source.record.settings.splits_test()) return config;
    const bool lacks_some = source.record.has_undated_lines && data.missing != "skip";
    has_times = source.has_times() && !(lacks_some && has_guessed_times(source.record.read_as, data));
  }
  if (!config.model.automatic || !is_open || !(data.splits_test() || data.splits_validation())) return config;
  if (!has_times) require_data(data.train, "data.train");
  if (has_times ? *has_times : file_suits_split_by_time(data))
    (data.split ? *data.split : data.split.emplace()).by = "time";
  return config;
}

std::string_view duplicates_name(Duplicates duplicates) {
  return kDuplicatesNames[static_cast<std::size_t>(duplicates)];
}

Duplicates parse_duplicates(const std::string& name, bool is_implicit) {
  if (name.empty()) return is_implicit ? Duplicates::kSum : Duplicates::kLast;
  return name == kLastLine ? Duplicates::kLast : choice<Duplicates>(name, kDuplicatesNames, "data.duplicates");
}

void set_duplicates(DataSpec& options, const std::string& name, bool is_implicit) {
  options.duplicates = parse_duplicates(name, is_implicit);
  options.by_time = name != kLastLine;
}

FileFormat parse_format(const std::string& name) {
  return choice<FileFormat>(name, file_format_names(), "data.format");
}

MissingEntries parse_missing(const std::string& name) {
  return choice<MissingEntries>(name.empty() ? "error" : name, std::array{"error", "skip", "keep"}, "data.missing");
}

bool has_value_column_setting(const DataConfig& data) {
  return !data.columns.value.empty() && data.columns.value != "none";
}

ReadOptions layout_options(const DataConfig& data) {
  ReadOptions options;
  options.format = parse_format(data.format);
  options.columns = {data.columns.user, data.columns.item, data.columns.value, data.columns.time, data.columns.event};
  options.events = EventWeights(data.events);
  if (!data.events.empty() && has_value_column_setting(data)) {
    throw Error(ErrorCode::kBadInput,
                "a value column cannot be combined with event weights; remove it, or select it as the event column if "
                "it holds the event types",
                "data.columns.value");
  }
  options.separator = data.separator;
  options.encoding = data.encoding;
  if (data.item_separator != "auto") options.item_separator = data.item_separator;
  options.dates.order = data.date_order;
  options.header = choice<HeaderLine>(data.header, std::array{"auto", "yes", "no"}, "data.header");
  options.missing = parse_missing(data.missing);
  return options;
}

bool expects_cold_ids(const DataConfig& data) {
  return !data.item_features.empty() || !data.user_features.empty();
}

bool splits_by_time(const DataConfig& data) {
  return !data.validation_period.empty() ||
         (data.split && (data.split->by.starts_with("last") || data.split->by == "time"));
}

Splits held_out_splits(const DataConfig& data) {
  const SplitConfig manner = data.split.value_or(SplitConfig{});
  const auto split_of = [&manner](double share, const std::string& period, const char* key) {
    if (period.empty())
      return SplitOptions{
          .share = share,
          .by = manner.by == kLastBasket ? SplitBy::kLast : choice<SplitBy>(manner.by, kSplitNames, "data.split.by"),
          .seed = manner.seed,
          .keeps_baskets = manner.by == kLastBasket};
    if (const std::optional<SplitOptions> split = config::parse_period(period)) return *split;
    throw Error(ErrorCode::kBadInput,
                fmt::format(R"("{}" is neither a duration such as 14d nor a date such as 2024-03-01)", period), key);
  };
  Splits splits;
  if (data.splits_test()) splits.test = split_of(manner.test, manner.period, "data.split");
  if (data.splits_validation())
    splits.validation = split_of(data.validation_share, data.validation_period, "data.validation");
  return splits;
}

ReadOptions read_options(const DataConfig& data, const DataSpec& rules) {
  ReadOptions options = layout_options(data);
  options.need_values = rules.need_values || data.min_value || data.max_value;
  if (rules.is_implicit && !data.events.empty()) options.need_values = false;  // A test file may list only pairs.
  options.forces_indices = data.ids == "indices";
  // Data that is prepared for later runs keeps lines with a missing value, because only runs that use values would skip
  // them.
  const bool spares_lines = rules.is_for_any_run && !rules.need_values && options.missing == MissingEntries::kSkip;
  options.may_lack_values = (!rules.use_values || spares_lines) && !options.need_values;
  if (spares_lines && rules.use_values) options.missing_value = prepared::kMissingValue;
  options.may_lack_times = rules.is_for_any_run && !splits_by_time(data);
  options.declared_users = data.users;
  options.declared_items = data.items;
  return options;
}

DataSpec dataset_options(const DataConfig& data, DataSpec rules) {
  set_duplicates(rules, data.duplicates, rules.is_implicit);
  rules.events = data.events;
  rules.min_value = data.min_value;
  rules.max_value = data.max_value;
  rules.min_item_entries = data.min_count;
  rules.outliers = choice<OutlierAction>(data.outliers, std::array{"keep", "cap", "error"}, "data.outliers");
  rules.splits = held_out_splits(data);
  if (rules.trains_on_validation) rules.splits.validation.reset();
  rules.ids = choice<IdRule>(data.ids, std::array{"auto", "labels", "indices"}, "data.ids");
  rules.declared_users = data.users;
  rules.declared_items = data.items;
  rules.keeps_merged = rules.is_for_any_run || rules.needs_repeat_times();
  rules.names_unknown = rules.is_for_any_run || expects_cold_ids(data);
  return rules;
}

}  // namespace concerto
