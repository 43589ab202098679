// The stage between the last epoch and publication: cold rows, adjustments, seen items, and the final metrics.
//
// The workers of a job call these functions together, each for its own users, and exchange only sums. One process is a
// team of one.
#pragma once

#include "pipeline/trained_model.hpp"
#include "recommend/adjust/adjust.hpp"

namespace concerto {

/// Whether finish_model changes factors.
[[nodiscard]] bool rewrites_rows(const Config& config, const TrainingFeatures& features);
[[nodiscard]] bool rewrites_rows(const Config& config, const LoadedData& data);

/// Returns the times of the training interactions, but not the interactions. The times are null if there are none or
/// they are of no use. Throws Error{kBadInput} if they do not suit the settings. `stored` is as in LoadedData.
[[nodiscard]] DatedRows training_times(const Config& config, const Dataset& train,
                                       const PreparedDirectory* stored = nullptr, const data::OwnUsers& own = {});

/// Adds the cold rows to a model of `train`, and adjusts it. It sets `data.by_user` to the training set in the model's
/// rows.
void complete_rows(Model& model, const Config& config, const Dataset& train, const TrainingFeatures& features,
                   DatedRows& data, Engine& engine, const Log& log);

/// Completes the rows, measures the held-out sets again if that has changed any, and measures recent popularity. With
/// `keeps_seen`, it sets Model::seen, which may refer to `data`. The seen items and `outcome.test` are those of `own`.
/// Without an `outcome`, it measures nothing and reads only the data that the model needs.
void finish_model(Model& model, const TrainingSetup& setup, const LoadedData& data, bool keeps_seen,
                  TrainingOutcome* outcome, Engine& engine, const Log& log, const data::OwnUsers& own = {});

}  // namespace concerto
