// The settings of a training run, before and after its data is known, and the checks of these settings.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"

#include "data/dataset.hpp"
#include "load/model_files.hpp"
#include "load/provenance.hpp"
#include "load/reading_rules.hpp"
#include "load/training_data.hpp"
#include "machine/engine.hpp"
#include "machine/memory.hpp"
#include "train/trainer.hpp"

namespace concerto {

struct TrainingSetup {
  /// Throws Error{kBadInput} for invalid settings, before any data is read.
  explicit TrainingSetup(const Config& given);

  [[nodiscard]] MemoryBudget budget(unsigned local_ranks = 1) const {
    return {.configured_bytes = config.compute.memory_limit_bytes, .ranks = local_ranks};
  }

  /// Adopts the settings of an `earlier` part of this run, as `with_settings_from` does. Call this before
  /// `resolve_defaults_from_data()`. Throws an Error with the reason `kSuperseded` if `would_undo_update(earlier)`.
  void continue_from(const StoredConfig& earlier);
  /// Returns the settings that other workers cannot derive from the data, for `continue_from`.
  [[nodiscard]] std::string shared_settings() const;
  /// Fixes the position up to which data.event_store is read. Call this before the data is loaded. The position comes
  /// from the settings of an `earlier` part of this run, or else from data.event_position, or else is the newest
  /// one.
  void pin_events(const StoredConfig& earlier = {});
  /// Adds the side features to loaded data, and checks that there is something to learn and to score.
  void prepare_data(LoadedData& data, Engine& engine, const Log& log);

  /// Resolves the data-dependent settings, logs them, and warns of settings without effect. `values` is passed to
  /// `measure_data_shape`.
  void resolve_defaults_from_data(const Dataset& train, const Log& log, std::span<const float> values = {});

  /// Loads model.warm_start.
  [[nodiscard]] std::optional<WarmStartFactors> load_warm_start_tables(const LoadedData& data, const Log* log);
  /// Returns whether resuming from a checkpoint with the settings `earlier` would overwrite a model update that the
  /// checkpoint lacks.
  [[nodiscard]] bool would_undo_update(const StoredConfig& earlier) const;

  /// Returns the setup for the refit, the second training run that solver.refit requests.
  [[nodiscard]] TrainingSetup for_refit(std::uint32_t epochs) const;

  Config config;
  Config recorded_config;  ///< The configuration that the model and the report record.
  TrainOptions options;
  DataSpec rules;
  DataSource source;
  std::optional<bool> began_warm;  ///< Whether the resumed run began with a warm start. Set by `continue_from`.
  bool is_on_gpu = false;
  bool multiplies_bf16 = false;  ///< Whether the CPU backend multiplies in bf16, which depends on the processor.
  std::pair<IdType, IdType> id_types{};  ///< The types of the user ids and of the item ids.
  std::shared_ptr<Lineage> lineage;      ///< Set by load_warm_start_tables().
  bool is_choice_open = config.model.needs_trials();
};

/// Returns whether a held-out pair counts although it is also in the training set.
[[nodiscard]] bool wants_repeats(const Config& config);

/// Throws Error{kBadInput} if a condition of output.publish_if needs a test set and there is none.
void require_test_set_for_conditions(const OutputConfig& output, bool is_there);

/// Warns of each key that the user set to a non-default value and for which `why_unused` returns a reason.
void warn_of_unused_settings(const Config& config, const std::function<std::string(const std::string& key)>& why_unused,
                             const Log& log);

}  // namespace concerto
