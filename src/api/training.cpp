// Implements training and hyperparameter search on interactions in memory.
#include "concerto/library/training.hpp"

#include <algorithm>
#include <stop_token>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "api/entries.hpp"
#include "api/named_keys.hpp"
#include "api/recommender_state.hpp"
#include "config/config_builder.hpp"
#include "config/paths.hpp"
#include "data/handoff_file.hpp"
#include "data/spellings.hpp"
#include "load/fitted_settings.hpp"
#include "load/training_data.hpp"
#include "load/value_meaning.hpp"
#include "run/feature_fitting.hpp"
#include "run/run.hpp"
#include "run/setting_search.hpp"
#include "table/layout/events.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/text_fields.hpp"
#include "table/text/times.hpp"

namespace concerto {

/// Gives this file access to the private parts of `Ratings` and `Recommender`.
class LibraryTraining {
 public:
  using State = Recommender::State;
  static Ratings::Entries& entries(const Ratings& ratings) { return *ratings.entries_; }
  static State& state(Recommender& model) { return *model.state_; }
  static Recommender recommender(std::unique_ptr<State> state) { return Recommender(std::move(state)); }
};

namespace {

/// Returns why a key has no effect in the library, or an empty string. The library runs in one process, gets its data
/// as an argument, and writes only on request.
std::string why_unused_by_library(const std::string& key, const RatingsOrigin& origin, bool is_frame) {
  if (key.starts_with("replication.") || key.starts_with("cluster.") || key.starts_with("emulation.") ||
      (key.starts_with("security.") && key != "security.at_rest_key")) {
    return "in a single process; use concerto-launch, or the parameter workers in Python";
  }
  if (key == "output.model" || key == "output.tag") return "here; pass it to save";
  if (key.starts_with("output.") && key != "output.publish_if" && key != "output.keep_seen")
    return "outside `concerto train`";
  if (key == "data.train") return "here, because the interactions are passed as an argument";
  const bool is_of_files = key == "data.format" || key == "data.separator" || key == "data.header" ||
                           key == "data.encoding" || (key == "data.missing" && !is_frame);
  return is_of_files && origin.file.empty() ? "unless the interactions are read from a file" : "";
}

/// Warns of interactions without a timestamp, or throws if a split by time needs it. The command rejects or skips them,
/// but the library keeps them if it can.
void check_missing_times(std::span<const std::int64_t> times, const DataConfig& data, const std::string& name,
                         const Log& log) {
  const auto missing = std::ranges::count_if(times, data::is_missing_time);
  if (missing == 0) return;
  const std::string fact = fmt::format("{} of the {} interactions have no timestamp", missing, times.size());
  if (!data.validation_period.empty() || (data.split && data.split->by == "time")) {
    throw Error(ErrorCode::kBadInput, fact + R"(, which data.split.by = "time" needs; drop these interactions)", name);
  }
  log.warn(fmt::format("{}: {}; they count as older than all others", name, fact));
}

/// Warns of ids that look missing or damaged. A file with such ids is rejected. In-memory data only gets a warning,
/// because a data frame has its own markers for missing values.
void warn_of_odd_ids(const IdColumn& ids, const char* noun, bool keeps_words, const std::string& name, const Log& log) {
  const auto count_entries = [&ids] {
    std::vector<EntryIndex> counts(ids.labels.size());
    for (const std::uint32_t id : ids.values) ++counts[id];
    return counts;
  };
  if (!ids.labels.empty() && ids.labels.back().starts_with("b'") && ids.labels.back().ends_with('\'')) {
    log.warn(fmt::format("{}: the {} ids are bytes, which become strings such as {} and match no file; decode them",
                         name, noun, data::quote(ids.labels.back())));
  }
  const std::string_view busiest = data::find_dominant_missing_word(ids, count_entries);
  const auto found = std::ranges::find_if(ids.labels, [&](const std::string& id) {
    const bool is_mark = data::cell_kind(id) == data::CellKind::kMissing || id == busiest;
    return (is_mark && !keeps_words) || id.find_first_not_of(' ') == std::string::npos ||
           data::has_control_character(id) || data::is_rounded_number(id);
  });
  if (found == ids.labels.end()) return;
  log.warn(fmt::format(
      R"({0}: the {1} {2} has {3} interactions; if this stands for a missing {1} or is damaged, drop them or set data.missing = "skip")",
      name, noun, data::quote(*found), count_entries()[found - ids.labels.begin()]));
}

std::string data_source_name(const RatingsOrigin& origin) {
  return origin.name.empty() ? "the data" : origin.name;
}

void check_in_memory_data(const RawRatings& entries, const RatingsOrigin& origin, const DataConfig& data,
                          const DataSpec& rules, const Log& log) {
  if (entries.size() == 0) throw Error(ErrorCode::kBadInput, "there are no interactions", "ratings");
  const bool is_parsed = !entries.read_as.encoding.empty();
  if (!data.events.empty() && is_parsed && entries.read_as.columns.event.empty()) {
    throw Error(ErrorCode::kBadInput, "the file was read without data.events; read it with Ratings::read_for",
                origin.file);
  }
  if (rules.need_values && entries.values.empty()) {
    throw Error(ErrorCode::kBadInput,
                rules.is_implicit
                    ? R"(model.values = "weight" needs values, but the data has none; use "ignore")"
                    : "model.objective = \"explicit\" needs ratings, but the data has no values; use \"implicit\" for "
                      "implicit feedback such as clicks",
                "ratings");
  }
  const bool needs_times = rules.key_requiring_times != nullptr || splits_by_time(data);
  if ((needs_times || rules.wants_times || (rules.is_implicit && rules.use_values)) && origin.time_error)
    throw Error(*origin.time_error);
  if (entries.times.empty() && rules.half_life_seconds > 0.0)
    log.warn("model.half_life has no effect, because the data has no timestamps");
  if (entries.times.empty() && data.split && data.split->by.starts_with("last")) {
    log.warn(R"(the data has no timestamps, so data.split.by = "last" goes by the order of the interactions)");
  }
  const std::string name = data_source_name(origin);
  if (needs_times) check_missing_times(entries.times, data, name, log);
  if (origin.file.empty() || entries.read_as.is_frame) {
    warn_of_odd_ids(entries.users, "user", data.missing == "keep", name, log);
    warn_of_odd_ids(entries.items, "item", data.missing == "keep", name, log);
  }
}

/// Applies the data settings to interactions in memory.
LoadedData load_in_memory_data(RawRatings entries, const RatingsOrigin& origin, const DataConfig& data,
                               const DataSpec& rules, ThreadPool& pool, const Log& log) {
  check_in_memory_data(entries, origin, data, rules, log);
  Loader loader{data, rules, {}, &pool, log};
  loader.data.train = data_source_name(origin);
  LoadedData loaded = loader.load(std::move(entries));
  const bool keeps_newest =
      loaded.merging.duplicates == Duplicates::kLast && data.duplicates != "last_line" && rules.use_values;
  if (origin.time_error && keeps_newest && found_duplicate_pairs(loaded.counts) && !has_words_as_times(loaded.read_as))
    throw Error(*origin.time_error);
  return loaded;
}

TrainingControl make_training_control(const OnEpoch& on_epoch, const std::stop_token& stop, const Log& log) {
  return {[&on_epoch](const EpochRecord& record, std::uint32_t epochs) {
            return !on_epoch || on_epoch(record.epoch, epochs);
          },
          stop, log};
}

void require_supported(const Config& config) {
  if (!config.data.validation_file.empty()) require_data(config.data.validation_file, "data.validation");
  if (!config.data.test.empty()) {
    throw Error(ErrorCode::kUnsupported,
                "the library does not read a separate test file; hold out a part of the data, or call evaluate",
                "data.test");
  }
  if (!config.output.snapshots.empty()) {
    throw Error(ErrorCode::kUnsupported, "only `concerto train` writes checkpoints; leave this setting empty",
                "output.checkpoints");
  }
  if (!config.security.audit_log.empty()) {
    throw Error(ErrorCode::kUnsupported,
                "the library does not write an audit log; leave this setting empty, or use `concerto train`",
                "security.audit_log");
  }
}

Config resolve_config(const Config& given, const Ratings& ratings) {
  auto& entries = LibraryTraining::entries(ratings);
  require_supported(given);
  config::ConfigBuilder keys(given, implied_by_named_keys(given));
  keys.infer_objective([&entries](const Config& implicit) { return entries.value_kind(implicit); });
  keys.require_choice_of_defaults(keys);
  Config config = keys.build(ConfigUse::kAny, "config");
  if (!entries.is_prepared()) return with_data_defaults(config, suits_split_by_time(entries.read, config.data));
  config.data.train = entries.origin.file;
  return with_data_defaults(config);
}

/// Trains a model. If it `is_owned`, the interactions are moved out of `ratings`.
Recommender train_on(const Ratings& ratings, bool is_owned, const Config& given, const TrainingControl& control) {
  auto& entries = LibraryTraining::entries(ratings);
  const Log& log = control.log;
  const RatingsOrigin& origin = entries.origin;
  TrainingSetup setup(resolve_config(given, ratings));
  warn_of_unused_settings(
      setup.config,
      [&](const std::string& key) { return why_unused_by_library(key, origin, ratings.read_as().is_frame); }, log);
  setup.rules.keep_left_out = true;
  setup.id_types = {origin.user_id_type, origin.item_id_type};
  setup.source = inspect_data_source(origin.file);
  // Keeps the encryption key loaded until the model holds it.
  const SharedKey key = AtRestKey::read(setup.config.security.at_rest_key);
  setup.pin_events();
  const Log warnings([&log](LogLevel level, const std::string& line) {
    if (level == LogLevel::kWarning) log.warn(line);
  });
  auto state = std::make_unique<LibraryTraining::State>(setup.config.compute, warnings);
  std::stop_source stops;
  const std::stop_callback also_stops(control.stop, [&] { stops.request_stop(); });
  Run run{std::move(setup), RunRequest(), state->engine, log, control.stop, stops.get_token()};
  if (!entries.is_prepared()) {
    run.read_data = [&](const Log& messages) {
      const bool is_last_use = is_owned && !run.config.solver.refit;
      return load_in_memory_data(is_last_use ? entries.release_all() : entries.copy_all(), origin, run.config.data,
                                 run.rules, run.engine.pool(), messages);
    };
  }
  run.observe = [&](std::uint32_t epochs, EntryIndex) {
    return TrainObserver{
        {}, [&, epochs](const EpochRecord& record) {
          if (control.on_epoch && !control.on_epoch(record, record.last_epoch > 0 ? record.last_epoch : epochs))
            stops.request_stop();
        }};
  };
  RunDriver driver(run);
  run_training(run, driver);
  warn_of_problems(run.model, run.outcome, run.options, log);
  const Config& config = run.config;
  run.model.readership =
      note_inputs(inputs_of(config.data, {{"", config.data.event_store}, {"", config.model.warm_start}}));
  restore_ids(run.model, ratings);
  state->set_model(std::move(run.model));
  state->run = {static_cast<const TrainingSetup&>(run), std::move(run.outcome), std::move(run.choices)};
  state->log = {};  // The caller's log need not outlive this call.
  return LibraryTraining::recommender(std::move(state));
}

}  // namespace

Recommender train(const Ratings& ratings, const Config& config, const OnEpoch& on_epoch, const std::stop_token& stop,
                  const Log& log) {
  return train_on(ratings, false, config, make_training_control(on_epoch, stop, log));
}

Recommender train(Ratings&& ratings, const Config& config, const OnEpoch& on_epoch, const std::stop_token& stop,
                  const Log& log) {
  return train_with(std::move(ratings), config, make_training_control(on_epoch, stop, log));
}

Recommender train_with(Ratings&& ratings, const Config& config, const TrainingControl& control) {
  return train_on(ratings, true, config, control);
}

void restore_ids(Model& model, const Ratings& ratings) {
  const RatingsOrigin& origin = LibraryTraining::entries(ratings).origin;
  model.readership &= origin.readership;
  model.user_id_type = origin.user_id_type;
  model.item_id_type = origin.item_id_type;
  if (origin.user_id_type == IdType::kString)
    model.user_ids = data::with_spellings(model.user_ids, origin.user_spellings);
  if (origin.item_id_type == IdType::kString)
    model.item_ids = data::with_spellings(model.item_ids, origin.item_spellings, origin.item_labels);
}

void attach_test_set(Recommender& model, const Config& config) {
  LibraryTraining::State& state = LibraryTraining::state(model);
  LibraryTraining::State::Run run{TrainingSetup(with_data_defaults(config)), {}, {}};
  TrainingSetup& setup = run.setup;
  setup.continue_from(state.model().config);
  for (const auto& [store, place] : event_cursors_of(state.model().trained))
    setup.config.data.event_position = place.position;
  // Drop the conditions for now. `Recommender::publish` later computes the metrics that they need.
  setup.config.output.publish_if.clear();
  setup.rules.keep_left_out = false;
  setup.rules.trains_on_validation = config.solver.refit;
  const LoadedData data = load_data(setup.config.data, setup.rules, setup.budget(), state.engine.pool(), Log());
  if (data.test.whole) run.outcome.test = with_cold_entries(*data.test.whole, state.model());
  state.run = std::move(run);
}

void write_for_workers(Ratings&& ratings, const Config& config, const std::filesystem::path& file, const Log& log) {
  auto& entries = LibraryTraining::entries(ratings);
  require_test_set_for_conditions(config.output, config.data.splits_test() || !config.data.test.empty());
  RawRatings all = entries.release_all();
  check_in_memory_data(all, entries.origin, config.data, reading_rules(config), log);
  data::require_clear_events(all.read_as, data_source_name(entries.origin));
  data::write_handoff_file(std::move(all), file);
}

Config find_settings(const Ratings& ratings, const Config& config, const SearchBudget& budget,
                     const std::string& metric, const std::function<void(const SearchTrial&)>& on_trial,
                     const std::stop_token& stop, const Log& log) {
  auto& entries = LibraryTraining::entries(ratings);
  const Config resolved = with_warm_start_shape(resolve_config(config, ratings));
  const bool is_prepared = entries.is_prepared();
  const DataConfig with_validation =
      is_prepared ? search_data_config(resolved)
                  : search_data_config(resolved, suits_split_by_time(entries.read, resolved.data));
  const SharedKey held_key = AtRestKey::read(resolved.security.at_rest_key);
  Engine engine(resolved.compute, log);
  LoadedData data = is_prepared ? load_data(with_validation, reading_rules(resolved), {}, engine.pool(), log)
                                : load_in_memory_data(entries.copy_all(), entries.origin, with_validation,
                                                      reading_rules(resolved), engine.pool(), log);
  const SearchResult result = search_settings(resolved, std::move(data),
                                              {search_metric(resolved, metric), budget, on_trial, stop}, engine, log);
  const tune::Outcome& outcome = result.outcome;
  if (outcome.trials.empty()) {
    throw Error(ErrorCode::kCancelled, "stopped before the first trial finished", "find_settings");
  }
  Config best = result.whole_space.at(outcome.trials[outcome.best].point);
  for (const auto& [key, value] : config_to_settings(best)) {
    if (std::ranges::count(best.named, key) == 0) best.named.push_back(key);
  }
  return best;
}

Config implied_by_named_keys(const Config& config) {
  try {
    return as_given(config, config);
  } catch (const Error&) {
    // The keys in `config.named` are valid only together with a field that the program set directly.
    return default_config(config.model.objective);
  }
}

Config default_config(std::string_view objective) {
  return objective.empty() ? make_config({}) : make_config({{"model.objective", std::string(objective)}});
}

}  // namespace concerto
