// The steps before and after the epochs of a single-process run (see local_training.hpp).
#include "run/local_training.hpp"

#include <exception>
#include <future>
#include <memory>
#include <utility>

#include <fmt/format.h>

#include "config/train_options.hpp"
#include "data/pair_sample.hpp"
#include "load/model_files.hpp"
#include "load/more_rows.hpp"
#include "run/fallback_save.hpp"
#include "run/finishing.hpp"
#include "run/trained_model.hpp"
#include "run/training_memory.hpp"

namespace concerto {
namespace {

/// Runs the first training or the refit. Frees `data`, except for what the model and its publication need.
TrainedRun train_once(TrainingSetup& setup, LoadedData data, const TrainingHooks& hooks, Engine& engine, const Log& log,
                      const std::stop_token& stop) {
  const bool is_refit = setup.rules.trains_on_validation;
  // Saved first, because `prepare_data` may set aside a validation set in which every pair has a cold user or item.
  const HeldOut* const any_validation = data.validation.whole.get();
  Dataset& train = data.train;
  setup.prepare_data(data, engine, is_refit ? Log() : log);
  setup.check_times(data);
  if (!is_refit) {
    setup.choose_auto_settings(data, engine, log, stop);
    setup.resolve_defaults_from_data(train, log, train.by_user().values);
  }
  const Config& config = setup.config;
  const TrainOptions& options = setup.options;
  const HeldOut* const test = data.test.whole.get();
  const HeldOut* const validation = data.validation.whole.get();
  require_training_memory(config, memory_shape(options, train, engine.pool().size()), engine, train.is_streamed(),
                          data.features.fitting_bytes(options), options);
  const std::optional<WarmStartFactors> warm = setup.load_warm_start_tables(data, &log);
  if (warm) setup.check_held_out_sets(*warm, data, engine.pool(), log);
  EpochControl control = hooks.begin(data, any_validation, options, is_refit);
  TrainedRun trained;
  Model& model = trained.model;
  TrainingOutcome& outcome = trained.outcome;
  outcome.result = concerto::train(engine.backend(), train, test, validation, options, to_warm_start(warm),
                                   control.observer, stop, std::move(control.continuity));
  model = trained_model(outcome.result, options, train, setup.recorded_config);
  const bool needs_seen =
      hooks.wants_seen || config.output.keep_seen || config.evaluate.item_to_item || !config.output.publish_if.empty();
  add_run_facts(setup, data, outcome.result.kept_epoch, model);
  model.trained_pairs = sample_pairs(train.by_user(), train.users(), train.items(), engine.pool());
  // The popularity baseline is single-threaded, as is much of `finish_model`, so they run concurrently.
  std::future<MetricValues> popularity;
  if (test != nullptr) {
    const std::launch policy = engine.pool().size() > 1 ? std::launch::async : std::launch::deferred;
    const auto measure = [&, order = train.items().rank_order()] {
      return evaluate_popularity(*test, train.by_user(), train.by_item(), order, options.metrics);
    };
    popularity = std::async(policy | std::launch::deferred, measure);
  }
  finish_model(model, setup, data, needs_seen, &outcome, engine, log);
  if (test != nullptr) outcome.popularity = outcome.popularity.value_or(popularity.get());
  if (!outcome.test && test != nullptr) outcome.test = std::move(*data.test.whole);
  setup.options.features = {};
  if (needs_seen) {  // The seen items still point into `data`, so take ownership of it.
    SharedRows rows = with_more_rows(std::move(train).share_by_user(), model.user_ids.size(), model.item_ids.size());
    model.seen = std::make_shared<const SeenItems>(SeenItems{std::move(rows), model.seen->untrained});
  }
  if (const std::span<const float> counts = adjustments_of(model).own_counts.rows.values; !counts.empty()) {
    Adjustments& adjustments = mutable_adjustments(model);  // The own counts also point into `data`.
    if (needs_seen) adjustments.set_repeat_counts(model.seen->trained, {counts.begin(), counts.end()});
    if (!needs_seen) adjustments.own_counts = {};
  }
  return trained;
}

}  // namespace

TrainedRun train_locally(TrainingSetup& setup, LoadedData data, const TrainingHooks& hooks, Engine& engine,
                         const Log& log, const std::stop_token& stop) {
  TrainedRun first = train_once(setup, std::move(data), hooks, engine, log, stop);
  TrainResult& result = first.outcome.result;
  if (!setup.config.solver.refit || result.was_stopped) return first;

  TrainingSetup refit = setup.for_refit(result.kept_epoch);
  log.info(fmt::format("refitting for {} epochs on the training and validation sets combined", result.kept_epoch));
  try {
    LoadedData all = hooks.reload();
    const EntryIndex entries = all.train.entries();
    TrainedRun again = train_once(refit, std::move(all), hooks, engine, log, stop);
    if (!again.outcome.result.was_stopped) {
      again.outcome.mark_as_refit(std::move(result), entries);
      return again;
    }
  } catch (const std::exception&) {
    if (!stop.stop_requested()) first.refit_failure = std::current_exception();
  }
  result.was_stopped = true;
  log.warn("the refit did not finish; the model from before the refit is kept");
  return first;
}

Publication publish_locally(const TrainingSetup& setup, const Model& model, TrainingOutcome& outcome, Engine& engine,
                            const Log& log, bool keeps_on_failure) {
  const OutputConfig& output = setup.config.output;
  const ModelWriteHooks writing{[&model](const ModelTarget& target) { save_model(model, target); }};
  Publication publication = judge_model(setup, model, outcome, writing, engine, log);
  if (!should_write_model(publication.status, output)) return publication;
  keeps_on_failure ? publish_with_fallback(model, publication.target, writing, log) : writing.write(publication.target);
  return publication;
}

}  // namespace concerto
