// Trains and scores the trials of a hyperparameter search within a budget (see setting_search.hpp).
#include "run/setting_search.hpp"

#include <algorithm>
#include <chrono>
#include <deque>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "config/train_options.hpp"
#include "data/partition.hpp"
#include "load/fitted_settings.hpp"
#include "machine/machine.hpp"
#include "model/losses.hpp"
#include "run/choice.hpp"
#include "run/feature_fitting.hpp"
#include "run/finishing.hpp"
#include "run/trials.hpp"

namespace concerto {
namespace {

using Clock = std::chrono::steady_clock;

/// Reduces `part` to its first `enough` users, because evaluating all users of large data takes longer than training.
/// Rows are in random order, so these are a random sample.
void keep_first_users(HeldOut& part, RowIndex enough) {
  const CompressedRows all = part.known.view();
  RowIndex end = 0;
  for (RowIndex users = 0; end < all.rows && users < enough; ++end) users += all.count(end) > 0 ? 1 : 0;
  if (end == all.rows) return;
  const std::vector<RowRange> rows = {{0, end}};
  part.known = keep_rows(all, rows);
  std::erase_if(part.unknown, [&](const UnknownEntry& entry) { return entry.user == kNoRow || entry.user >= end; });
}

/// Returns whether a held-out set has cold items, which are known only from their features.
bool has_cold_items(const HeldOut& part, const IdMap& ids, const TrainingFeatures& features) {
  const std::optional<LoadedFeatures>& items = features.for_side(Side::kItems);
  if (!items) return false;
  if (!std::ranges::all_of(part.known.columns, [&ids](RowIndex item) { return ids.is_used(item); })) return true;
  const std::set<std::string_view> cold(items->cold.ids.begin(), items->cold.ids.end());
  return std::ranges::any_of(part.named_unknown,
                             [&cold](const NamedEntry& entry) { return cold.contains(entry.item); });
}

/// Runs trials within a budget.
class BudgetedTrials {
 public:
  BudgetedTrials(const TrialRunner& runner, const TrainingFeatures& features, const SearchBudget& budget)
      : runner_(runner), features_(features), budget_(budget) {}

  /// Returns nothing if the budget is spent or a stop is requested.
  std::optional<tune::Trial> run(const tune::Point& point, const Config& config, std::uint32_t epochs) try {
    const auto found = std::ranges::find(kept_, point, &KeptTrial::point);
    const KeptTrial before = found == kept_.end() ? KeptTrial() : *found;
    TrainOptions options = trial_options(config);
    options.epochs = epochs - before.epochs;
    if (!is_affordable(options.epochs)) return std::nullopt;
    const double begin = seconds();
    const std::shared_ptr<const Model> model = runner_.train(config, options, features_, before.model.get());
    const TrialScore score = runner_.score(*model, config, features_);
    const tune::Trial trial{point, epochs, score.value, seconds() - begin};
    cold_baseline_score_ = score.without_features;
    epochs_ += options.epochs;
    seconds_per_epoch_ = trial.seconds / options.epochs;
    if (can_continue_trials(options)) keep({point, epochs, model});
    return trial;
  } catch (const Error& error) {
    constexpr double kWorst = 1e30;
    if (error.code() == ErrorCode::kCancelled) return std::nullopt;
    // Once a trial has succeeded, settings that diverge or do not fit in memory just get the worst score.
    const bool is_result = error.code() == ErrorCode::kBadInput || error.code() == ErrorCode::kOutOfMemory;
    if (!is_result || epochs_ == 0) throw;
    return tune::Trial{point, epochs, runner_.metric.higher_is_better() ? 0.0 : kWorst, 0.0};
  }

  /// Returns a sentence on how much the features help in a trial with these settings. It is empty if there is no score
  /// without them, as after a stop request.
  [[nodiscard]] std::string describe_feature_gain(const Config& config, const tune::Trial& trial) const try {
    TrainOptions options = trial_options(config);
    options.epochs = trial.epochs;
    const double without = cold_baseline_score_
                               ? *cold_baseline_score_
                               : runner_.score(*runner_.train(config, options, {}, nullptr), config, {}).value;
    const bool helps = tune::is_clearly_better(trial.score, without, runner_.metric.higher_is_better());
    return fmt::format("{}without them, these settings score {:.5g}",
                       helps ? "the features help: " : "the features do not help on this validation set: ", without);
  } catch (const Error&) {
    return {};
  }

 private:
  /// The model of a short trial, from which a longer trial of the same point continues.
  struct KeptTrial {
    tune::Point point;
    std::uint32_t epochs = 0;
    std::shared_ptr<const Model> model;
  };

  void keep(const KeptTrial& trial) {
    constexpr std::size_t kMostKept = 8;
    const Model& model = *trial.model;
    const std::uint64_t bytes = FactorTable::bytes(model.users.shape()) + FactorTable::bytes(model.items.shape());
    if (bytes * kMostKept > available_memory_bytes() / 2) return;
    std::erase_if(kept_, [&](const KeptTrial& one) { return one.point == trial.point; });
    if (kept_.size() == kMostKept) kept_.pop_front();
    kept_.push_back(trial);
  }

  [[nodiscard]] double seconds() const { return std::chrono::duration<double>(Clock::now() - begin_).count(); }

  /// Returns whether the budget allows `epochs` more epochs. The first trial is always allowed, because there is no
  /// result without it.
  [[nodiscard]] bool is_affordable(std::uint32_t epochs) const {
    if (runner_.stop.stop_requested()) return false;
    return epochs_ == 0 ||
           (epochs_ + epochs <= budget_.epochs && seconds() + epochs * seconds_per_epoch_ <= budget_.seconds);
  }

  const TrialRunner& runner_;
  const TrainingFeatures& features_;
  SearchBudget budget_;
  std::optional<double> cold_baseline_score_;
  Clock::time_point begin_ = Clock::now();
  std::uint64_t epochs_ = 0;
  double seconds_per_epoch_ = 0.0;
  std::deque<KeptTrial> kept_;
};

}  // namespace

SearchResult search_settings(const Config& given, LoadedData data, const SearchRequest& request, Engine& engine,
                             const Log& log) {
  const Dataset& train = data.train;
  const TrainingFeatures& features = data.features = load_features(given, train, log, data.read_as.columns);
  Config config = given;
  if (config.model.needs_trials()) {
    config.evaluate.metrics = {request.metric.name};
    config.named.emplace_back("evaluate.metrics");
    data.validation_visits.clear();  // The trials below do not score new users either.
    choose_settings(config, data, engine, log, request.stop);
    config.evaluate = given.evaluate;
    config.model.automatic = false;
    if (!config.data.splits_test() && !config.data.splits_validation()) config.data.split.reset();
  }
  TrialRunner runner{train, {}, std::move(*data.validation.whole), request.metric, engine, request.stop};
  HeldOut& validation = runner.validation;
  runner.has_only_cold_pairs = !is_measured_in_training(&validation, train, config.data);
  if (finishing_alters_rows(config, features)) runner.trained = training_times(config, train);
  runner.trained.by_user = own_rows(train, {});

  DataShape shape = measure_data_shape(train, config.model);
  SearchResult result{tune::make_search_space(config, shape), {}};
  if (!given.data.has_validation()) shape.entries += validation.entries();  // A final run trains on these too.
  result.whole_space = tune::make_search_space(config, shape);
  result.space.with_cold_scale = result.whole_space.with_cold_scale =
      config.model.objective != "explicit" && !runner.has_only_cold_pairs &&
      has_cold_items(validation, train.items(), features);
  // With an annealed loss (softmax), every trial is a full run and the scores differ little, so it takes a larger
  // sample of users to tell them apart.
  if (features.empty()) keep_first_users(validation, loss_named(config.model.loss).is_annealed ? 40'000 : 10'000);

  BudgetedTrials trials(runner, features, request.budget);
  const auto score = [&](const tune::Point& point, const Config& tried, std::uint32_t epochs) {
    const std::optional<tune::Trial> trial = trials.run(point, tried, epochs);
    if (trial && request.on_trial)
      request.on_trial({result.space.settings(point), epochs, trial->score, trial->seconds});
    return trial;
  };
  const tune::Outcome& outcome = result.outcome = tune::search(result.space, request.metric.higher_is_better(), score);
  if (request.measures_feature_gain && !features.empty() && !outcome.trials.empty()) {
    const tune::Trial& best = outcome.trials[outcome.best];
    result.feature_gain = trials.describe_feature_gain(result.space.at(best.point), best);
  }
  return result;
}

Metric search_metric(const Config& config, const std::string& name) {
  Metric metric = name.empty() ? train_options(config).metrics.front() : parse_metric(name);
  metric.includes_seen = config.model.repeats;
  metric.includes_shown = EventWeights(config.data.events).shows_some();
  return metric;
}

DataConfig search_data_config(Config config, std::optional<bool> has_times) {
  config.data.test.clear();
  // Ranking metrics need more interactions than rating errors to distinguish two models.
  if (!config.data.has_validation()) config.data.validation_share = config.model.objective == "explicit" ? 0.1 : 0.2;
  return with_data_defaults(std::move(config), has_times).data;
}

}  // namespace concerto
