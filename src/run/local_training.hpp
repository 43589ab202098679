// A training run in one process, from loaded data to a published model. The command and the library both use it.
//
//   TrainedRun trained = train_locally(setup, std::move(data), hooks, engine, log, stop);
//   const Publication publication = publish_locally(setup, trained.model, trained.outcome, engine, log);
#pragma once

#include <cstdint>
#include <exception>
#include <functional>
#include <stop_token>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

#include "load/training_data.hpp"
#include "machine/engine.hpp"
#include "run/publication.hpp"
#include "run/trained_model.hpp"
#include "run/training_setup.hpp"
#include "train/state.hpp"

namespace concerto {

/// The observer and the checkpoint settings that a front end supplies for the epochs.
struct EpochControl {
  TrainObserver observer;
  Continuity continuity{};
};

struct TrainingHooks {
  /// Called before the epochs of the first training and of the refit, after the memory check has passed.
  std::function<EpochControl(const LoadedData& data, const HeldOut* validation, const TrainOptions& options,
                             bool is_refit)>
      begin;
  /// Loads the data again for solver.refit, with the validation set in the training set.
  std::function<LoadedData()> reload{};
  /// Whether to set `Model::seen` even if the settings do not need it.
  bool wants_seen = false;
};

struct TrainedRun {
  Model model;
  TrainingOutcome outcome;
  std::exception_ptr refit_failure{};  ///< Why the refit failed, if it did.
};

/// Resolves the data-dependent settings, trains, and refits if solver.refit is set. If the refit fails or is stopped,
/// the first model is returned, and the run counts as stopped. Throws the errors of `require_training_memory`,
/// `load_warm_start` and `train()`.
[[nodiscard]] TrainedRun train_locally(TrainingSetup& setup, LoadedData data, const TrainingHooks& hooks,
                                       Engine& engine, const Log& log, const std::stop_token& stop);

/// Checks the model against the setup's output settings, and writes it unless `should_write_model` says otherwise. With
/// `keeps_on_failure`, it uses `publish_with_fallback`, which saves the model elsewhere if writing fails.
[[nodiscard]] Publication publish_locally(const TrainingSetup& setup, const Model& model, TrainingOutcome& outcome,
                                          Engine& engine, const Log& log, bool keeps_on_failure = false);

}  // namespace concerto
