// The stage between the last epoch and publication: cold rows, adjustments, seen items, and the final metrics.
//
// The workers of a job call these functions together, each for its own users, and exchange only sums. A single process
// acts as a team of one worker.
#pragma once

#include "recommend/adjust/adjust.hpp"
#include "run/trained_model.hpp"

namespace concerto {

/// Returns whether `finish_model` may add factors or change the model's scores.
[[nodiscard]] bool finishing_alters_rows(const Config& config, const TrainingFeatures& features);
[[nodiscard]] bool finishing_alters_rows(const Config& config, const LoadedData& data);

/// Returns the timestamps of the training interactions, and leaves `by_user` empty. `seconds` is null if there are no
/// timestamps or they are not needed. Throws Error{kBadInput} if the settings need timestamps and these are missing or
/// unsuitable. For `stored`, see `LoadedData::stored`.
[[nodiscard]] DatedRows training_times(const Config& config, const Dataset& train,
                                       const PreparedDirectory* stored = nullptr, const data::OwnUsers& own = {});

/// Adds the cold rows to a model that was trained on `train`, and applies `adjust_model()`. Sets `data.by_user` to the
/// training set, with the model's row numbers.
void finalize_factors(Model& model, const Config& config, const Dataset& train, const TrainingFeatures& features,
                      DatedRows& data, Engine& engine, const Log& log);

/// If the run uses features or timestamps, calls `finalize_factors`, evaluates the recent-popularity baseline where it
/// applies, and evaluates the held-out sets again if the scores may have changed. With `keeps_seen`, it sets
/// `Model::seen`, which may refer to `data`. The seen items and `outcome->test` cover only the users of `own`. If
/// `outcome` is null, it evaluates nothing and reads only the data that the model needs.
void finish_model(Model& model, const TrainingSetup& setup, const LoadedData& data, bool keeps_seen,
                  TrainingOutcome* outcome, Engine& engine, const Log& log, const data::OwnUsers& own = {});

}  // namespace concerto
