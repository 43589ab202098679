// What follows training with features: fitting the maps to the final factors, and adding the cold users and items.
#pragma once

#include <optional>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"

#include "pipeline/measuring.hpp"
#include "setup/data/training_features.hpp"

namespace concerto {

/// Whether training can measure something on a held-out set. With features, a set that has only cold users or items is
/// measured afterwards instead.
[[nodiscard]] bool is_measured_in_training(const SharedHeldOut& held_out, const Dataset& train, const DataConfig& data);

/// Throws Error{kBadInput} if early stopping would have no validation set because of that.
void require_warm_validation(const SharedHeldOut& validation, const Dataset& train, const Config& config);

/// Warns if the ids of a test set's cold interactions were lost when it was prepared.
void warn_of_unnamed_entries(const HeldOut& test, const Log& log);

/// `model` has the rows and ids of `train`.
void add_features(Model& model, const TrainingFeatures& features, const Dataset& train, const TrainOptions& options,
                  const ModelConfig& config, ThreadPool& pool);

/// Moves a held-out set from the rows of the training data to those of a model with cold rows.
[[nodiscard]] HeldOut with_cold_entries(const HeldOut& held_out, const Model& model);

/// The features of all items of such a model, by row. It has no rows if the items have no features.
[[nodiscard]] CompressedMatrix item_content(const Model& model, const TrainingFeatures& features);

/// What is measured of such a model on a held-out set.
struct FeatureMeasures {
  HeldOut held_out;                   ///< in the rows of the model
  std::optional<MetricValues> all{};  ///< with warm and cold items in one list; missing if no user is known
  std::optional<MetricValues> popularity{};
  std::vector<PartMetrics> parts{};
};

/// `held_out` and `trained` are in the rows of the training data.
[[nodiscard]] FeatureMeasures measure_with_features(const Model& model, const TrainingFeatures& features,
                                                    const HeldOut& held_out, const SharedRows& trained,
                                                    const TrainOptions& options, Backend& backend, ThreadPool& pool);

}  // namespace concerto
