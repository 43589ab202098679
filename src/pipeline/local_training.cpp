// What comes before and after the epochs of one process.
#include "pipeline/local_training.hpp"

#include <exception>
#include <memory>
#include <utility>

#include <fmt/format.h>

#include "concerto/data/partition.hpp"

#include "pipeline/cold_calibration.hpp"
#include "pipeline/feature_fitting.hpp"
#include "pipeline/trained_model.hpp"
#include "pipeline/unpublished.hpp"
#include "setup/data/file_layout.hpp"
#include "setup/model/model_files.hpp"
#include "setup/model/more_rows.hpp"
#include "setup/train_options.hpp"
#include "setup/training_memory.hpp"

namespace concerto {
namespace {

/// Adds the cold rows, and measures the model again with them.
void finish_features(Trained& trained, const LoadedData& data, const Config& config, const TrainOptions& options,
                     Engine& engine) {
  Model& model = trained.model;
  TrainingOutcome& outcome = trained.outcome;
  add_features(model, data.features, data.train, options, config.model, engine.pool());
  const auto measure = [&](const HeldOut& part) {
    return measure_with_features(model, data.features, part, data.train.all_by_user(), options, engine.backend(),
                                 engine.pool());
  };
  if (outcome.result.was_stopped) {  // Nobody is kept waiting for metrics.
    if (outcome.test) outcome.test = with_cold_entries(*outcome.test, model);
    return;
  }
  if (data.validation) outcome.result.final_validation = measure(*data.validation).all;
  if (!outcome.test) return;
  FeatureMeasures measures = measure(*outcome.test);
  outcome.test = std::move(measures.held_out);
  outcome.result.final_test = std::move(measures.all);
  outcome.popularity = std::move(measures.popularity);
  outcome.parts = std::move(measures.parts);
  model.metrics_json = settled_metrics(outcome.result.final_test);
}

/// Frees the data, except for what the model and its publication need.
Trained train_once(const TrainingSetup& setup, const Config& config, TrainOptions options, LoadedData data,
                   bool is_refit, const TrainingHooks& hooks, Engine& engine, const Log& log,
                   const std::stop_token& stop) {
  Dataset& train = data.train;
  const TrainingFeatures& features = data.features;
  features.give_to(options);
  if (data.validation) require_warm_validation(&*data.validation, train, config);
  const auto measured = [&](const std::optional<HeldOut>& part) {
    return part && is_measured_in_training(&*part, train, config.data) ? &*part : nullptr;
  };
  const HeldOut* const test = measured(data.test);
  const HeldOut* const validation = measured(data.validation);
  require_training_memory(config, memory_shape(options, train, engine.pool().size()), engine, train.is_streamed(),
                          features.fitting_bytes(options));
  const std::optional<WarmTables> warm = load_warm_start(config.model.warm_start, train, options, &log);
  check_warm_start(warm, test, validation, train, engine.pool(), log);
  EpochControl control = hooks.begin(data, options, is_refit);
  Trained trained;
  auto& [model, outcome] = trained;
  outcome.result = concerto::train(engine.backend(), train, test, validation, options, start_from(warm),
                                   control.observer, stop, std::move(control.continuity));
  model = trained_model(outcome.result, options, train, setup.kept);
  add_training_facts(setup.source, train, outcome.result.kept_epoch, model);
  model.trained_pairs = sample_pairs(train.by_user(), train.users(), train.items(), engine.pool());
  if (test != nullptr) {
    outcome.popularity =
        evaluate_popularity(*test, train.by_user(), train.by_item(), train.items().rank_order(), options.metrics);
  }
  if (config.solver.refit && !outcome.result.was_stopped) {
    outcome.awaited_sizes_json =
        fmt::format(R"({{"users":{},"items":{},"entries":{}}})", train.users().used(), train.items().used(),
                    train.entries() + (validation != nullptr ? validation->entries() : 0));
  }
  outcome.test = std::move(data.test);
  if (!features.empty()) {
    model.seen = std::make_shared<const SeenItems>(SeenItems{train.all_by_user(), std::move(data.untrained)});
    if (outcome.test) warn_of_unnamed_entries(*outcome.test, log);
    finish_features(trained, data, config, options, engine);
    if (!outcome.result.was_stopped) log_share_of_cold_items(model, train, log);
    data.untrained = model.seen->untrained;
    model.seen = nullptr;
  }
  if (hooks.wants_seen || config.output.keep_seen || config.evaluate.item_to_item ||
      !config.output.publish_if.empty()) {
    SharedRows rows = std::move(train).share_by_user();
    if (!features.empty()) rows = with_more_rows(rows, model.user_ids.size(), model.item_ids.size());
    model.seen = std::make_shared<const SeenItems>(SeenItems{std::move(rows), std::move(data.untrained)});
  }
  return trained;
}

}  // namespace

Trained train_locally(TrainingSetup& setup, LoadedData data, const TrainingHooks& hooks, Engine& engine, const Log& log,
                      const std::stop_token& stop) {
  setup.kept.data = remembered_reading(setup.kept.data, data.format, data.read_as);
  data.features = load_features(setup.config, data.train, engine.pool(), log);
  setup.settle_loss(data.train, engine, log, stop);
  setup.settle(data.train, log, data.train.by_user().values);
  require_test_set_for_conditions(setup.config.output, data.test.has_value());
  Trained first = train_once(setup, setup.config, setup.options, std::move(data), false, hooks, engine, log, stop);
  TrainResult& result = first.outcome.result;
  if (!setup.config.solver.refit || result.was_stopped) return first;

  TrainOptions options = setup.options;
  options.epochs = result.kept_epoch;
  options.stop_after = 0;
  options.stop_metric.reset();
  Config config = setup.config;
  config.solver.refit = false;  // The memory for the first model is taken by now.
  log.info(fmt::format("refitting for {} epochs on the training and validation sets combined", options.epochs));
  try {
    LoadedData all = hooks.reload();
    all.features = load_features(config, all.train, engine.pool(), Log());
    const EntryIndex entries = all.train.entries();
    Trained again = train_once(setup, config, options, std::move(all), true, hooks, engine, log, stop);
    if (TrainResult& second = again.outcome.result; !second.was_stopped) {
      again.outcome.refit = {std::exchange(second.epochs, std::move(result.epochs)), entries};
      second.stopped_early = result.stopped_early;
      second.final_validation = std::move(result.final_validation);
      return again;
    }
    result.was_stopped = true;
  } catch (const std::exception& error) {
    result.was_stopped = stop.stop_requested();
    if (!result.was_stopped) log.warn(error.what());
  }
  log.warn("the refit did not finish; the model from before the refit is kept");
  return first;
}

Publication publish_locally(const TrainingSetup& setup, const Model& model, TrainingOutcome& outcome,
                            bool was_terminated, Engine& engine, const Log& log, bool keeps_on_failure) {
  const OutputConfig& output = setup.config.output;
  const bool is_before_refit = !outcome.awaited_sizes_json.empty();
  // The model from before a refit is complete, so conditions may make it the first one to be published.
  if (is_before_refit && !output.publish_if.empty() && !is_model(output.model)) was_terminated = false;
  const SharedHeldOut test(outcome.test ? &*outcome.test : nullptr);
  const auto trained = [&model](RowRange users) {
    const SharedRows& all = model.seen->trained;
    return users.size() == all.rows.rows ? all : SharedRows(local_rows(all.rows, std::span(&users, 1)));
  };
  const MeasuredRun run{trained,          test,         setup.options.metrics, setup.options.clip_to_range,
                        engine.backend(), engine.pool()};
  TrainResult& result = outcome.result;
  Publication publication =
      judge_model(output, setup.options, model, run,
                  {outcome.last_epochs(), result.kept_epoch, result.final_loss, result.final_test, outcome.popularity,
                   is_before_refit ? outcome.awaited_sizes_json : model.trained_json},
                  result, was_terminated, log);
  publication.target.keeps_seen = output.keep_seen;
  if (!is_written(publication.fate, output)) return publication;
  const ModelWriting writing{[&model](const ModelTarget& target) { save_model(model, target); }};
  keeps_on_failure ? publish_or_keep(model, publication.target, writing, log) : writing.write(publication.target);
  return publication;
}

}  // namespace concerto
