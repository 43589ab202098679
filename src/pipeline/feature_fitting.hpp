// What follows training with features: fitting the maps to the final factors, and adding the cold users and items.
#pragma once

#include <optional>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"

#include "pipeline/measuring.hpp"
#include "pipeline/trained_model.hpp"
#include "setup/data/training_features.hpp"

namespace concerto {

/// Whether training can measure something on a held-out set. With features, a set that has only cold users or items is
/// measured afterwards instead.
[[nodiscard]] bool is_measured_in_training(const SharedHeldOut& held_out, const Dataset& train, const DataConfig& data);

/// Fills `data.features`, and sets aside the held-out sets that training cannot measure. Throws Error{kBadInput} if
/// that leaves early stopping without a validation set.
void load_run_features(const Config& config, LoadedData& data, ThreadPool& pool, const Log& log);

/// `model` has the rows and ids of `train`. The cold items of an implicit model still need adjust_model().
void add_features(Model& model, const TrainingFeatures& features, const Dataset& train, const TrainOptions& options,
                  ThreadPool& pool, const data::OwnUsers& own = {});

/// Moves a held-out set from the rows of the training data to those of a model with cold rows.
[[nodiscard]] HeldOut with_cold_entries(const HeldOut& held_out, const Model& model, const data::OwnUsers& own = {});

/// Sets TrainOptions::features, unless the features have no strength in training.
void give_priors(const TrainingFeatures& features, TrainOptions& options);

/// Returns the features for a sample that has the first users of `all`. The items that it lacks become cold.
[[nodiscard]] TrainingFeatures features_of_sample(TrainingFeatures features, const Dataset& all, const Dataset& sample,
                                                  ThreadPool& pool);

}  // namespace concerto
