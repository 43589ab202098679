// The settings of a training run, before and after its data is known, and the checks of these settings.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <stop_token>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/train/trainer.hpp"

#include "pipeline/choice.hpp"
#include "setup/data/reading_rules.hpp"
#include "setup/data/training_data.hpp"
#include "setup/engine.hpp"
#include "setup/memory.hpp"
#include "setup/model/model_files.hpp"
#include "setup/provenance.hpp"

namespace concerto {

struct TrainingSetup {
  /// Throws Error{kBadInput} for invalid settings, before any data is read.
  explicit TrainingSetup(const Config& given);

  [[nodiscard]] MemoryBudget budget(unsigned local_ranks = 1) const {
    return {.configured_bytes = config.compute.memory_limit_bytes, .ranks = local_ranks};
  }

  /// Takes over the settings of an earlier part of this run, as with_settings_of does, before settle().
  void continue_from(const std::string& json);
  /// Fixes how far data.event_store is read, before the data is loaded. That is the position in the settings `json` of
  /// an
  /// earlier part of this run, or else data.event_position, or else the newest one.
  void pin_events(const std::string& json = {});
  /// Completes loaded data with its features, and checks that it has the held-out sets that the settings need.
  void take_data(LoadedData& data, Engine& engine, const Log& log);
  /// Throws the errors of training_times now instead of after training. The members of a team call this together.
  void check_times(const LoadedData& data, const data::Team& team = {}) const;
  /// Makes the choices of model.auto and model.loss = "auto" if they are open, before settle(). Throws the errors of
  /// choose_settings.
  void choose(const LoadedData& data, Engine& engine, const Log& log, const std::stop_token& stop,
              ChoiceTeam workers = {});

  /// Chooses the settings that depend on the data, logs them, and warns of settings without effect. `values` is as in
  /// shape_of.
  void settle(const Dataset& train, const Log& log, std::span<const float> values = {});

  /// Loads model.warm_start.
  [[nodiscard]] std::optional<WarmTables> load_start(const LoadedData& data, const Log* log);
  /// Warns if that model has seen the held-out sets. The members of a team call this together.
  void check_held_out_sets(const WarmTables& warm, const LoadedData& data, ThreadPool& pool, const Log& log,
                           const data::Team& team = {}) const;
  /// Whether the result of continuing from a checkpoint with these settings would replace an update that it lacks.
  [[nodiscard]] bool would_undo_update(const std::string& json) const;

  /// Returns the setup of the second training of solver.refit.
  [[nodiscard]] TrainingSetup for_refit(std::uint32_t epochs) const;

  Config config;
  Config kept;  ///< as the model and the report record it
  TrainOptions options;
  ReadingRules rules;
  DataSource source;
  /// What the other value of model.defaults would have changed, as describe_differences lists it.
  std::string effect_of_defaults;
  std::optional<bool> began_warm;  ///< as continue_from has found it
  bool is_on_gpu = false;
  bool multiplies_bf16 = false;          ///< Whether the CPU backend does, which depends on the processor.
  std::pair<IdType, IdType> id_types{};  ///< of users and items
  std::shared_ptr<Lineage> lineage;      ///< Set by load_start().
  bool is_choice_open = config.model.needs_trials();
  ChoiceReport choices;
};

/// Throws Error{kBadInput} if a condition of output.publish_if needs a test set and there is none.
void require_test_set_for_conditions(const OutputConfig& output, bool is_there);

/// Warns of each key that is set to other than its default, and for which `why_unused` returns a reason.
void warn_of_unused_settings(const Config& config, const std::function<std::string(const std::string& key)>& why_unused,
                             const Log& log);

}  // namespace concerto
