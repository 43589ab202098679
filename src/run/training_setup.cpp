// Resolves the hyperparameters of a run, and finds settings that have no effect (see training_setup.hpp).
#include "run/training_setup.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "config/losses.hpp"
#include "config/parsing/condition.hpp"
#include "config/train_options.hpp"
#include "events/event_store.hpp"
#include "load/file_layout.hpp"
#include "load/fitted_settings.hpp"
#include "model/lineage.hpp"
#include "run/evaluation/evaluation.hpp"
#include "run/feature_fitting.hpp"
#include "table/layout/column_names.hpp"
#include "table/text/parse_number.hpp"

namespace concerto {
namespace {

std::string why_unused_by_solver(const std::string& key, const Config& config, bool is_on_gpu, bool multiplies_bf16) {
  const SolverConfig& solver = config.solver;
  const SolverInfo& chosen = config::solver_of(config);
  for (const SettingSupport& row : kSupportTable) {
    const Support support = row.for_solver(chosen.kind);
    const bool needs_gpu =
        !is_on_gpu && (support == Support::kOnGpu || (support == Support::kWithBf16 && !multiplies_bf16));
    if (row.key != key || !(support == Support::kIgnored || needs_gpu) || !config::is_in_use(row, config)) continue;
    return fmt::format(R"(with {} = "{}"{}; it applies to {})", chosen.key, chosen.name, needs_gpu ? " on a CPU" : "",
                       config::solvers_that_support(row));
  }
  if (key == "solver.cg_steps" && solver.inner != "cg") return fmt::format(R"(with solver.inner = "{}")", solver.inner);
  if (key == "replication.precision" && config.replication.precision == "int8" && chosen.kind == SolverKind::kSgd)
    return R"(with solver.kind = "sgd", which always sends exact values)";
  const bool is_of_cg =
      key == "solver.cg_steps" || key == "solver.cg_tolerance" || (key == "solver.inner" && solver.inner != "cholesky");
  if (is_of_cg && config.model.nonnegative) return "with model.nonnegative";
  if (key == "model.cold_share" && config.data.item_features.empty()) return "without data.item_features";
  if (key == "data.split.seed" && config.data.split->by == "time") return R"(with data.split.by = "time")";
  return {};
}

/// With model.auto, limits the final ranking metrics on large data to a sample of users. With `kEnoughUsers` users, the
/// standard error of recall is about 0.001. Coverage cannot be estimated from a sample.
void sample_large_evaluation(Config& config, const Dataset& train, const Log& log) {
  constexpr std::uint32_t kEnoughUsers = 100'000;
  constexpr std::uint64_t kManyScores = 10'000'000'000;
  if (!config.model.automatic || config.evaluate.final_users > 0 ||
      std::ranges::count(config.named, "evaluate.final_users") > 0)
    return;
  const std::uint64_t users = train.lengths(Side::kUsers).rows;
  if (users / 2 < kEnoughUsers || users * train.lengths(Side::kItems).rows < kManyScores) return;
  const std::vector<Metric> metrics = train_options(config).metrics;
  if (!has_ranking(metrics) || std::ranges::count(metrics, MetricKind::kCoverage, &Metric::kind) > 0) return;
  config.evaluate.final_users = kEnoughUsers;
  log.info(
      fmt::format("ranking metrics are estimated from about {} users; set evaluate.final_users = 0 to rank all users",
                  kEnoughUsers));
}

/// Throws if all ratings are equal, or if no two interactions share a user or no two share an item, and features do not
/// link them either.
void require_something_to_learn(const Config& config, const LoadedData& loaded) {
  const DataConfig& data = config.data;
  constexpr EntryIndex kMoreThanAnExample = 100;
  const Dataset& train = loaded.train;
  if (train.entries() < kMoreThanAnExample) return;
  if (config.model.objective == "explicit" && config.model.center && loaded.summary.has_equal_values()) {
    throw Error(ErrorCode::kBadInput,
                fmt::format(R"(all ratings are {:g}, so there is nothing to learn from them; for implicit feedback )"
                            R"(such as clicks, set model.objective = "implicit")",
                            loaded.summary.extremes.front()),
                data.train);
  }
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const bool has_features = !(side == Side::kUsers ? data.user_features : data.item_features).empty();
    if (has_features || train.lengths(side).rows_with_entries() < train.entries()) continue;
    throw Error(ErrorCode::kBadInput,
                fmt::format("every {0} has only one interaction, so there is nothing to learn; check that "
                            "data.columns.{0} names the {0} and not the event",
                            side == Side::kUsers ? "user" : "item"),
                data.train);
  }
}

/// Throws if values were taken for ratings without being selected, and look like timestamps or ids.
void require_plausible_ratings(const Config& config, const LoadedData& loaded) {
  const std::vector<float>& extremes = loaded.summary.extremes;
  if (config.model.objective != "explicit" || !config.data.columns.value.empty() || extremes.empty()) return;
  const std::string& column = loaded.read_as.columns.value;
  const bool is_guessed = data::is_digits(column) && std::ranges::count(config.named, "model.objective") == 0;
  const bool are_times = data::is_name_of_ratings(column) && extremes.front() > 5e8F && extremes.back() < 2.5e9F;
  if (!are_times && !(is_guessed && extremes.back() > 1e6F)) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("the largest rating is {:g}, which looks like a timestamp or an id; to fit such values, set "
                          R"(data.columns.value = "{}" (--columns value={}), or "none" to train for lists)",
                          extremes.back(), column, column),
              config.data.train);
}

/// Throws if the run needs the metrics of its test set, but none of its pairs can be scored. Without conditions, error
/// metrics on the training data are allowed, because they show how well the model fits.
void require_something_to_score(const TrainingSetup& setup, const LoadedData& data) {
  const Config& config = setup.config;
  const PreparedTestFacts& set = data.test_facts;
  const EntryIndex trained = wants_repeats(config) ? 0 : set.trained;
  if (config.output.publish_if.empty() && (trained == 0 || has_rating_metric(setup.options.metrics))) return;
  const bool scores_unknown = !data.test_visits.empty() || expects_cold_ids(config.data);
  if (set.entries == 0 || trained < (scores_unknown ? set.entries : set.known)) return;
  throw Error(ErrorCode::kBadInput,
              "there is nothing to score, because every interaction has an unknown id or is also in the training data; "
              "check the file, or set model.repeats = true if repeats are meant",
              "data.test");
}

}  // namespace

bool wants_repeats(const Config& config) {
  return config.model.repeats || (config.data.duplicates == "keep" && config.model.objective == "explicit");
}

TrainingSetup::TrainingSetup(const Config& given)
    : config(given),
      recorded_config(given),
      options(train_options(given)),
      rules(reading_rules(given)),
      source(inspect_data_source(given.data.train)) {
  rules.keep_left_out = given.output.keep_seen;
}

void TrainingSetup::pin_events(const StoredConfig& earlier) {
  if (config.data.event_store.empty()) return;
  EventStore store(config.data.event_store);
  if (const std::string& model = config.output.model; !model.empty())
    store.require_same_store(event_cursors_of_model(model), model);
  const EventState bounds = store.bounds();
  EventPosition& position = config.data.event_position;
  if (!earlier.empty()) position = earlier->data.event_position;
  position = position == 0 ? bounds.head : std::clamp(position, bounds.pruned, bounds.head);
  source.events = {{store.name(), {position, bounds.stamp}}};
}

bool TrainingSetup::would_undo_update(const StoredConfig& earlier) const {
  if (!was_updated_since(earlier, config.model.warm_start)) return false;
  Lineage start;
  start.record_current_digest(config.model.warm_start);
  return start.digest_at(config.output.model).has_value();
}

void TrainingSetup::continue_from(const StoredConfig& earlier) {
  if (earlier.empty()) return;
  if (would_undo_update(earlier)) {
    throw Error(ErrorCode::kIo,
                "the model was updated after this run began, and resuming would undo that; start a new run, or write "
                "to another path",
                config.output.model)
        .because(ErrorReason::kSuperseded);
  }
  config = with_settings_from(std::move(config), earlier);
  is_choice_open = config.model.loss == "auto";
  began_warm = !earlier->model.warm_start.empty();
}

std::string TrainingSetup::shared_settings() const {
  Config shared;
  shared.model = config.model;
  shared.solver = config.solver;
  shared.data.event_position = config.data.event_position;
  shared.model.warm_start = options.is_warm ? "a model" : "";
  return config_to_json(shared);
}

void TrainingSetup::prepare_data(LoadedData& data, Engine& engine, const Log& log) {
  is_on_gpu = engine.backend().name() == "cuda";
  multiplies_bf16 = engine.backend().description().ends_with("bf16 gathers and products");
  recorded_config.data = data_config_to_store(recorded_config.data, data.format, data.read_as);
  data.complete_limits(recorded_config.data);
  require_test_set_for_conditions(config.output, data.test.is_there());
  require_plausible_ratings(config, data);
  require_something_to_learn(config, data);
  require_something_to_score(*this, data);
  load_run_features(config, data, log);
  set_feature_priors(data.features, options);
}

std::optional<WarmStartFactors> TrainingSetup::load_warm_start_tables(const LoadedData& data, const Log* log) {
  std::optional<WarmStartFactors> warm = load_warm_start(config.model.warm_start, data.train, options, log);
  if (warm && !lineage) lineage = Lineage::derived_from(warm->lineage);
  return warm;
}

TrainingSetup TrainingSetup::for_refit(std::uint32_t epochs) const {
  TrainingSetup refit = *this;
  refit.rules.trains_on_validation = true;
  refit.config.solver.refit = false;
  refit.options.epochs = epochs;
  refit.options.stop_after = 0;
  refit.options.tolerance = 0.0;
  refit.options.stop_metric.reset();
  return refit;
}

void TrainingSetup::resolve_defaults_from_data(const Dataset& train, const Log& log, std::span<const float> values) {
  const DataShape shape = measure_data_shape(train, config.model, values);
  config = fit_to_data(with_warm_start_shape(std::move(config)), shape);
  sample_large_evaluation(config, train, log);
  recorded_config.evaluate.final_users = config.evaluate.final_users;
  recorded_config.model = config.model;
  recorded_config.solver = config.solver;
  options.features = std::exchange(options, train_options(config)).features;
  if (options.feature_strength == 0.0) options.features = {};
  options.is_warm = began_warm.value_or(options.is_warm);
  const std::string chosen = describe_unnamed(config);
  if (!chosen.empty()) log.info("hyperparameters chosen from the data: " + chosen);
  warn_of_unused_settings(
      config, [this](const std::string& key) { return why_unused_by_solver(key, config, is_on_gpu, multiplies_bf16); },
      log);
}

void require_test_set_for_conditions(const OutputConfig& output, bool is_there) {
  const auto is_measured = [](const std::string& text) { return !parse_condition(text).is_of_size(); };
  if (is_there || std::ranges::none_of(output.publish_if, is_measured)) return;
  throw Error(ErrorCode::kBadInput, "a test set is required; set data.split.test = 0.1 or data.test",
              "output.publish_if");
}

void warn_of_unused_settings(const Config& config, const std::function<std::string(const std::string& key)>& why_unused,
                             const Log& log) {
  for (const auto& [key, value] : config_to_settings(config)) {
    if (std::ranges::count(config.named, key) == 0) continue;
    if (const std::string why = why_unused(key); !why.empty()) log.warn(fmt::format("{} has no effect {}", key, why));
  }
}

}  // namespace concerto
