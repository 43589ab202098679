// Chooses the hyperparameters that the user has not set, from the data, a warm-start model or a checkpoint.
#pragma once

#include <span>
#include <string>

#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"

#include "config/fit.hpp"
#include "data/dataset.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Returns the statistics of `train` that the hyperparameters depend on. Value statistics come from the first chunks of
/// users that together have about a million interactions. Rows are in random order, so this is a fair sample, and it is
/// the same on all workers even if each reads only its own rows of prepared data. Outliers are clamped to the nearest
/// ordinary value.
///
/// A caller that has the values of `train.by_user()` in memory can pass them as `values`, which avoids a copy. Throws
/// Error{kCorrupt} if the sampled data is damaged.
[[nodiscard]] DataShape measure_data_shape(const Dataset& train, const ModelConfig& model,
                                           std::span<const float> values = {});

/// Returns `config` with `model.rank` and `model.biases` taken from the model in `model.warm_start`, if there is one
/// and they are unset.
[[nodiscard]] Config with_warm_start_shape(Config config);

/// Applies `with_warm_start_shape`, and then chooses the other unset hyperparameters for `train`.
[[nodiscard]] Config fit_settings(Config config, const Dataset& train, std::span<const float> values = {});

/// Returns `config` with the conjugate gradient variant of the configuration `earlier`, unless `solver.inner` is
/// set.
[[nodiscard]] Config with_inner_solver_from(Config config, const Config& earlier);

/// Returns `config` with its unset hyperparameters, and its loss if that is "auto", taken from `stored`, an earlier
/// configuration of the same run. `solver.epochs` and `solver.tolerance` are never taken. Nothing is taken if `stored`
/// is empty or has another objective, and the hyperparameters that depend on the loss are not taken if it has another
/// loss.
[[nodiscard]] Config with_settings_from(Config config, const StoredConfig& stored);

/// Returns the configuration of the newest readable checkpoint in `folder`. It is empty if there is none.
[[nodiscard]] StoredConfig settings_of_checkpoint(const std::string& folder);

/// Returns the configuration as JSON for a checkpoint, with the checksum of the model that the run started from.
/// `lineage` may be null.
[[nodiscard]] std::string settings_for_checkpoint(const Config& config, const Lineage* lineage);

/// Returns true if the model at `warm_start` has been updated since the checkpoint's run started from it. A newly
/// trained model does not count, because the run may have saved it when it was stopped.
[[nodiscard]] bool was_updated_since(const StoredConfig& checkpoint, const std::string& warm_start);

/// Returns the training options for computing additional rows of `model`.
[[nodiscard]] TrainOptions train_options_of(const Model& model);
/// Returns the options for fold-in and explanations. They equal `train_options_of`, except that non-negative SGD models
/// from before version 0.4 stay unconstrained, so that their results do not change.
[[nodiscard]] TrainOptions fold_in_options_of(const Model& model);

/// Returns true if the run minimizes a single squared loss for implicit feedback, whose value depends only on the
/// factors and the interactions.
[[nodiscard]] bool has_plain_implicit_loss(const Config& config);

}  // namespace concerto
