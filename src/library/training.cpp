// Training from entries in memory, and the search for settings on them.
#include "concerto/library/training.hpp"

#include <algorithm>
#include <stop_token>
#include <utility>

#include "concerto/base/error.hpp"
#include "concerto/train/trainer.hpp"

#include "library/entries.hpp"
#include "library/recommender_state.hpp"
#include "library/setting_search.hpp"
#include "pipeline/local_training.hpp"
#include "setup/data/reading_rules.hpp"
#include "setup/data/training_data.hpp"
#include "setup/model/fitted_settings.hpp"
#include "setup/provenance.hpp"
#include "setup/train_options.hpp"

namespace concerto {

/// The friend that sees into both classes.
class Training {
 public:
  static RawRatings entries_of(const Ratings& ratings) { return ratings.entries_->all(); }
  static RawRatings entries_of(Ratings&& ratings) { return ratings.entries_->take(); }

  static Recommender run(RawRatings entries, const Config& given, const OnEpoch& on_epoch,
                         const std::stop_token& stop) {
    Config config = checked(given);
    const SharedKey key = AtRestKey::read(config.security.at_rest_key);  // held until the model has it
    auto state = std::make_unique<Recommender::State>(Model{}, config.compute);
    const Splits splits = held_out_splits(config.data);
    BuiltDataset data = build(std::move(entries), config, splits, state->engine.pool());
    config = fit_settings(std::move(config), data.train);
    const TrainOptions options = train_options(config);
    const LocalTraining training(
        {config, options, data.train, data.test ? &*data.test : nullptr, data.validation ? &*data.validation : nullptr},
        state->engine, state->log);
    std::stop_source stops;
    const std::stop_callback also_stops(stop, [&] { stops.request_stop(); });
    TrainObserver observer;
    observer.on_epoch = [&](const EpochRecord& record) {
      if (on_epoch && !on_epoch(record.epoch, options.epochs)) stops.request_stop();
    };
    state->model = training.train(observer, stops.get_token(), look_at_source(""), config).model;
    state->trained = std::move(data.train).take_by_user();
    return Recommender(std::move(state));
  }

  static Config search(RawRatings entries, const Config& given, const SearchBudget& budget, const std::string& metric,
                       const std::function<void(const SearchTrial&)>& on_trial, const std::stop_token& stop) {
    const Config config = with_warm_shape(checked(given));
    Splits splits = held_out_splits(config.data);
    const bool is_borrowed = !splits.validation;
    if (is_borrowed) {
      DataConfig data = config.data;
      data.validation_share = usual_validation_share(config);
      splits = held_out_splits(data);
    }
    const Log log;
    Engine engine(config.compute, log);
    BuiltDataset data = build(std::move(entries), config, splits, engine.pool());
    const Metric judge = metric.empty() ? train_options(config).metrics.front() : parse_metric(metric);
    SettingSearch search(config, engine, {data.train, *data.validation, is_borrowed}, judge, budget, stop);
    const tune::Outcome outcome = search.run([&](const tune::Trial& trial) {
      if (on_trial) on_trial({search.space().settings(trial.point), trial.epochs, trial.score, trial.seconds});
    });
    if (outcome.trials.empty()) {
      throw Error(ErrorCode::kCancelled, "stopped before the first trial finished", "find_settings");
    }
    return search.whole_space().at(outcome.trials[outcome.best].point);
  }

 private:
  static Config checked(const Config& config) {
    if (!config.data.test.empty() || !config.data.validation_file.empty()) {
      throw Error(ErrorCode::kUnsupported,
                  "the library does not read separate test or validation files; hold out a fraction of the data, or "
                  "call evaluate",
                  config.data.test.empty() ? "data.validation" : "data.test");
    }
    if (!config.output.snapshots.empty()) {
      throw Error(ErrorCode::kUnsupported, "only `concerto train` writes checkpoints; leave this setting empty",
                  "output.snapshots");
    }
    if (!config.security.audit_log.empty()) {
      throw Error(ErrorCode::kUnsupported,
                  "the library does not write an audit log; leave this setting empty, or use `concerto train`",
                  "security.audit_log");
    }
    return as_given(config, default_config(config.model.objective));
  }

  static BuiltDataset build(RawRatings entries, const Config& config, const Splits& splits, ThreadPool& pool) {
    if (entries.size() == 0) throw Error(ErrorCode::kBadInput, "there are no interactions", "ratings");
    const ReadingRules rules = reading_rules(config.model);
    if (rules.need_values && entries.values.empty()) {
      throw Error(ErrorCode::kBadInput,
                  "model.objective = \"explicit\" needs ratings, but the data has no values; use \"implicit\" for "
                  "implicit feedback such as clicks",
                  "ratings");
    }
    return build_dataset(std::move(entries), dataset_options(config.data, rules), splits.test, splits.validation, pool);
  }
};

Recommender train(const Ratings& ratings, const Config& config, const OnEpoch& on_epoch, const std::stop_token& stop) {
  return Training::run(Training::entries_of(ratings), config, on_epoch, stop);
}

Recommender train(Ratings&& ratings, const Config& config, const OnEpoch& on_epoch, const std::stop_token& stop) {
  return Training::run(Training::entries_of(std::move(ratings)), config, on_epoch, stop);
}

Config find_settings(const Ratings& ratings, const Config& config, const SearchBudget& budget,
                     const std::string& metric, const std::function<void(const SearchTrial&)>& on_trial,
                     const std::stop_token& stop) {
  return Training::search(Training::entries_of(ratings), config, budget, metric, on_trial, stop);
}

Config default_config(std::string_view objective) {
  Config config = make_config({{"model.objective", std::string(objective)}});
  config.named.clear();
  return config;
}

}  // namespace concerto
