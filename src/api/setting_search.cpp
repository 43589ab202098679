// Trains and scores the trials of a hyperparameter search within a budget (see setting_search.hpp).
#include "api/setting_search.hpp"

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
#include "run/evaluation/cold_evaluation.hpp"
#include "run/feature_fitting.hpp"
#include "run/finishing.hpp"
#include "run/trained_model.hpp"
#include "run/training_memory.hpp"
#include "train/trainer.hpp"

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

}  // namespace

/// Trains and scores trials within a budget.
class SettingSearch::TrialTrainer {
 public:
  TrialTrainer(Engine& engine, const Dataset& data, const HeldOut& validation, const TrainingFeatures& features,
               Metric metric, const SearchBudget& budget, std::stop_token stop)
      : engine_(engine),
        data_(data),
        validation_(validation),
        features_(features),
        metric_(std::move(metric)),
        budget_(budget),
        stop_(std::move(stop)) {}

  /// Returns the score of these settings without features, or nothing after a stop request.
  std::optional<double> score_without_features(const Config& config, std::uint32_t epochs) {
    if (!is_measured_in_training(&validation_, data_, config.data)) return cold_baseline_score_;
    const TrainResult result = train(engine_.backend(), data_, nullptr, &validation_, make_options(config, epochs),
                                     std::nullopt, TrainObserver{}, stop_);
    return result.was_stopped ? std::nullopt
                              : std::optional(validation_score(result, config, make_options(config, epochs), {}));
  }

  std::optional<tune::Trial> run(const tune::Point& point, const Config& config, std::uint32_t epochs) {
    TrainOptions options = make_options(config, epochs);
    set_feature_priors(features_, options);
    const SavedFactors* const before = find_saved_factors(point);
    std::optional<WarmStart> warm;
    if (before != nullptr) {
      options.epochs -= before->epochs;
      options.is_warm = true;
      warm = WarmStart{&before->users, &before->items};
    }
    if (!is_affordable(options.epochs)) return std::nullopt;
    const Clock::time_point begin = Clock::now();
    try {
      require_training_memory(config, memory_shape(options, data_, engine_.pool().size()), engine_, false,
                              features_.fitting_bytes(options), options);
      TrainResult result =
          train(engine_.backend(), data_, nullptr, finishing_alters_rows(config, features_) ? nullptr : &validation_,
                options, warm, TrainObserver{}, stop_);
      if (result.was_stopped) return std::nullopt;
      const double score = validation_score(result, config, options, features_);
      const double seconds = std::chrono::duration<double>(Clock::now() - begin).count();
      epochs_ += options.epochs;
      seconds_per_epoch_ = seconds / static_cast<double>(result.epochs.size());
      save_factors(point, epochs, options, result);
      return tune::Trial{point, epochs, score, seconds};
    } catch (const Error& error) {
      if (error.code() == ErrorCode::kCancelled) return std::nullopt;
      // Once a trial has succeeded, settings that diverge or do not fit in memory just get the worst score.
      const bool is_result = error.code() == ErrorCode::kBadInput || error.code() == ErrorCode::kOutOfMemory;
      if (!is_result || epochs_ == 0) throw;
    }
    constexpr double kWorst = 1e30;
    return tune::Trial{point, epochs, metric_.higher_is_better() ? 0.0 : kWorst, 0.0};
  }

 private:
  [[nodiscard]] TrainOptions make_options(const Config& config, std::uint32_t epochs) const {
    TrainOptions options = trial_options(config);
    options.metrics = {metric_};
    options.epochs = epochs;
    return options;
  }

  /// Returns the validation score of a trained model. If every validation pair has a cold user or item, the score is
  /// that of the largest part from `evaluate_parts`. Otherwise warm and cold items are ranked together.
  double validation_score(const TrainResult& trained, const Config& config, const TrainOptions& options,
                          const TrainingFeatures& features) {
    if (!finishing_alters_rows(config, features)) return trained.final_validation.value().values.front().second;
    TrainResult result = trained;
    Model model = trained_model(result, options, data_, config);
    add_training_facts({}, data_, options.epochs, model);
    DatedRows dated = training_times(config, data_);
    finalize_factors(model, config, data_, features, dated, engine_, Log());
    const SharedRows& seen = dated.by_user;
    const HeldOut held_out = with_cold_entries(validation_, model);
    require_measurable(held_out.facts(), options.metrics, "the validation set");
    if (is_measured_in_training(&validation_, data_, config.data))
      return measure_model(model, held_out, seen.rows, options.metrics, options.clip_to_range, engine_.backend())
          .values.front()
          .second;
    const EvaluationTask task{held_out, {}, seen.rows, {}, options.metrics, options.clip_to_range};
    const std::vector<PartMetrics> parts = evaluate_parts(model, task, engine_.backend(), engine_.pool());
    if (parts.empty())
      throw Error(ErrorCode::kBadInput, "none of its interactions has a known user and item; add their features",
                  "the validation set");
    const PartMetrics& largest = *std::ranges::max_element(parts, {}, &PartMetrics::interactions);
    cold_baseline_score_ = largest.without_features.value().values.front().second;
    return largest.model.values.front().second;
  }

  /// The factors of a short trial, from which a longer trial of the same point continues. SGD and the softmax loss
  /// start over instead, because their learning rates depend on the epoch.
  struct SavedFactors {
    tune::Point point;
    std::uint32_t epochs;
    FactorTable users;
    FactorTable items;
  };

  [[nodiscard]] const SavedFactors* find_saved_factors(const tune::Point& point) const {
    const auto found = std::ranges::find(kept_, point, &SavedFactors::point);
    return found == kept_.end() ? nullptr : &*found;
  }

  void save_factors(const tune::Point& point, std::uint32_t epochs, const TrainOptions& options, TrainResult& result) {
    constexpr std::size_t kMostKept = 8;
    const std::uint64_t bytes = FactorTable::bytes(result.users.shape()) + FactorTable::bytes(result.items.shape());
    if (!options.traits().solves_rows || loss_of(options.objective).is_annealed ||
        bytes * kMostKept > available_memory_bytes() / 2)
      return;
    std::erase_if(kept_, [&](const SavedFactors& one) { return one.point == point; });
    if (kept_.size() == kMostKept) kept_.pop_front();
    kept_.push_back({point, epochs, std::move(result.users), std::move(result.items)});
  }

  /// Returns whether the budget allows `epochs` more epochs. The first trial is always allowed, because there is no
  /// result without it.
  [[nodiscard]] bool is_affordable(std::uint32_t epochs) const {
    if (stop_.stop_requested()) return false;
    if (epochs_ == 0) return true;
    const double seconds = std::chrono::duration<double>(Clock::now() - begin_).count();
    return epochs_ + epochs <= budget_.epochs && seconds + epochs * seconds_per_epoch_ <= budget_.seconds;
  }

  Engine& engine_;
  const Dataset& data_;
  const HeldOut& validation_;
  const TrainingFeatures& features_;
  std::optional<double> cold_baseline_score_;
  Metric metric_;
  SearchBudget budget_;
  std::stop_token stop_;
  Clock::time_point begin_ = Clock::now();
  std::uint64_t epochs_ = 0;
  double seconds_per_epoch_ = 0.0;
  std::deque<SavedFactors> kept_;
};

SettingSearch::SettingSearch(const Config& given, Engine& engine, const SearchData& data, const Metric& metric,
                             const SearchBudget& budget, std::stop_token stop, const Log& log)
    : metric_(metric), features_(load_features(given, data.train, engine.pool(), log, data.columns)) {
  Config config = given;
  metric_.includes_seen = config.model.repeats;
  metric_.includes_shown = EventWeights(config.data.events).shows_some();
  if (config.model.needs_trials()) {
    config.evaluate.metrics = {metric.name};
    config.named.emplace_back("evaluate.metrics");
    choose_settings(config, data.train, &data.validation, features_, engine, log, stop);
    config.evaluate = given.evaluate;
    config.model.automatic = false;
    if (!config.data.splits_test() && !config.data.splits_validation()) config.data.split.reset();
  }
  DataShape shape = measure_data_shape(data.train, config.model);
  space_ = tune::make_search_space(config, shape);
  if (data.trains_on_validation) shape.entries += data.validation.entries();
  whole_space_ = tune::make_search_space(config, shape);
  space_.with_cold_scale = whole_space_.with_cold_scale =
      config.model.objective != "explicit" && is_measured_in_training(&data.validation, data.train, config.data) &&
      has_cold_items(data.validation, data.train.items(), features_);
  // With an annealed loss (softmax), every trial is a full run and the scores differ little, so it takes a larger
  // sample of users to tell them apart.
  if (features_.empty()) keep_first_users(data.validation, loss_named(config.model.loss).is_annealed ? 40'000 : 10'000);
  trainer_ =
      std::make_unique<TrialTrainer>(engine, data.train, data.validation, features_, metric_, budget, std::move(stop));
}

SettingSearch::~SettingSearch() = default;

tune::Outcome SettingSearch::run(const std::function<void(const tune::Trial&)>& on_trial) {
  const auto score = [&](const tune::Point& point, const Config& tried, std::uint32_t epochs) {
    std::optional<tune::Trial> trial = trainer_->run(point, tried, epochs);
    if (trial && on_trial) on_trial(*trial);
    return trial;
  };
  return tune::search(space_, metric_.higher_is_better(), score);
}

std::string SettingSearch::describe_feature_gain(const tune::Trial& trial) {
  if (features_.empty()) return {};
  const std::optional<double> without = trainer_->score_without_features(space_.at(trial.point), trial.epochs);
  if (!without) return {};
  const bool helps = metric_.higher_is_better() ? trial.score > 1.003 * *without : trial.score < 0.9995 * *without;
  return fmt::format("{}without them, these settings score {:.5g}",
                     helps ? "the features help: " : "the features do not help on this validation set: ", *without);
}

DataConfig search_data_config(Config config, std::optional<bool> has_times) {
  config.data.test.clear();
  // Ranking metrics need more interactions than rating errors to distinguish two models.
  if (!config.data.has_validation()) config.data.validation_share = config.model.objective == "explicit" ? 0.1 : 0.2;
  return with_data_defaults(std::move(config), has_times).data;
}

}  // namespace concerto
