// The settings of a run that nobody has named, once its data is there.
#pragma once

#include <span>
#include <string>

#include "concerto/config/config.hpp"
#include "concerto/config/fit.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"
#include "concerto/train/trainer.hpp"

namespace concerto {

/// Values are taken from the first chunks of users with about a million entries: rows are in random order, and so every
/// rank sees the same, which of prepared data reads its own rows only. Error{kCorrupt} for damaged ones.
/// `values`: those of train.by_user(), from whoever has them in memory; then none are copied. Outliers count as the
/// nearest ordinary value.
[[nodiscard]] DataShape shape_of(const Dataset& train, const ModelConfig& model, std::span<const float> values = {});

/// `config` with rank and biases of its model.warm_start, if it has one and does not name them itself.
[[nodiscard]] Config with_warm_shape(Config config);

/// The same, with the other unnamed settings chosen for `train`.
[[nodiscard]] Config fit_settings(Config config, const Dataset& train, std::span<const float> values = {});

/// Unless solver.inner is set, a run keeps the kind of conjugate gradient that its configuration in JSON has.
[[nodiscard]] Config with_iteration_of(Config config, const std::string& json);

/// Takes the loss, if it is "auto", and the unnamed hyperparameters from the configuration of the same run in JSON. A
/// configuration of another objective or loss, or an empty string, changes nothing.
[[nodiscard]] Config with_settings_of(Config config, const std::string& json);

/// The configuration of the newest readable checkpoint in `folder` as JSON, or an empty string.
[[nodiscard]] std::string settings_of_checkpoint(const std::string& folder);

/// Adds to the settings of a checkpoint which model the run started from. `lineage` may be null.
[[nodiscard]] std::string settings_for_checkpoint(const Config& config, const Lineage* lineage);

/// Whether the model at `warm_start` has an update that the run of a checkpoint lacks. A newly trained model does not
/// count, because the run may have saved it when it was stopped.
[[nodiscard]] bool was_updated_since(const std::string& checkpoint_settings, const std::string& warm_start);

/// Returns the options with which further rows of a model are computed.
[[nodiscard]] TrainOptions options_of(const Model& model);
/// The same for fold-in and explanations. SGD models from before version 0.4 keep their unconstrained results.
[[nodiscard]] TrainOptions fold_in_options_of(const Model& model);

/// Whether a run minimizes one squared loss of implicit feedback, whose value follows from its factors and
/// interactions.
[[nodiscard]] bool has_plain_implicit_loss(const Config& config);

}  // namespace concerto
