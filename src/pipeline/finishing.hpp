// The stage between the last epoch and publication: cold rows, adjustments, and the final metrics with both.
#pragma once

#include "pipeline/trained_model.hpp"
#include "recommend/adjust/adjust.hpp"

namespace concerto {

/// Whether finish_model changes factors, so that the workers of a job cannot each write their own rows.
[[nodiscard]] bool rewrites_rows(const Config& config, const TrainingFeatures& features);

/// Returns the times of the training interactions in seconds, or null if there are none or they are of no use. Throws
/// Error{kBadInput} if they do not suit model.trend or model.recency.
[[nodiscard]] std::shared_ptr<const std::vector<double>> training_times(const Config& config, const Dataset& train);

/// Adds the cold rows to a model of `train`, and adjusts it. Returns the training set in the model's rows.
/// A caller that has the result of training_times passes it as `seconds`.
SharedRows complete_rows(Model& model, const Config& config, const Dataset& train, const TrainingFeatures& features,
                         ThreadPool& pool, const Log& log,
                         const std::shared_ptr<const std::vector<double>>& seconds = {});

/// Completes the rows, measures the held-out sets again if that has changed any, and measures recent popularity.
void finish_model(Model& model, const TrainingSetup& setup, const LoadedData& data, TrainingOutcome& outcome,
                  Engine& engine, const Log& log);

}  // namespace concerto
