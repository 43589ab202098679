// Side features in a training run: loading them, fitting the feature maps to the final factors, and adding the cold
// users and items to the model.
#pragma once

#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"

#include "load/training_data.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Returns whether a held-out set can be evaluated during training. With features, a set in which every interaction has
/// a cold user or item is evaluated after training instead.
[[nodiscard]] bool is_measured_in_training(const SharedHeldOut& held_out, const Dataset& train, const DataConfig& data);

/// Loads `data.features`, and sets aside the held-out sets that cannot be evaluated during training. Throws
/// Error{kBadInput} if that leaves early stopping without a validation set.
void load_run_features(const Config& config, LoadedData& data, const Log& log);

/// Fits the feature maps, and adds the cold rows to `model`, which must have the rows and ids of `train`. The cold
/// items of an implicit model still need `adjust_model()`.
void add_features(Model& model, const TrainingFeatures& features, const Dataset& train, TrainOptions options,
                  const ThreadPool& pool, const data::OwnUsers& own = {});

/// Translates a held-out set from the row numbers of the training data to those of a model with cold rows.
[[nodiscard]] HeldOut with_cold_entries(const HeldOut& held_out, const Model& model, const data::OwnUsers& own = {});

/// Sets `TrainOptions::features`, or clears it if the feature strength is zero.
void set_feature_priors(const TrainingFeatures& features, TrainOptions& options);

/// Returns the features for a `sample` that consists of the first users of `all`. Items that have features but no
/// interactions in the sample become cold.
[[nodiscard]] TrainingFeatures features_of_sample(TrainingFeatures features, const Dataset& all, const Dataset& sample);

}  // namespace concerto
