// The stage between the last epoch and publication: cold rows, adjustments, seen items, and the final metrics.
//
// The workers of a job call these functions together, each for its own users and the items that it holds (see
// load/own_rows.hpp). A single process acts as a team of one worker.
#pragma once

#include "recommend/adjust/dated_rows.hpp"
#include "run/run.hpp"

namespace concerto {

/// Returns whether `finish_model` may add factors or change the model's scores.
[[nodiscard]] bool finishing_alters_rows(const Config& config, const TrainingFeatures& features);
[[nodiscard]] bool finishing_alters_rows(const Run& run);

/// Returns the timestamps of the training interactions, and leaves `by_user` empty. `seconds` is null if there are no
/// timestamps or they are not needed. Throws Error{kBadInput} if the settings need timestamps and these are missing or
/// unsuitable. For `stored`, see `LoadedData::stored`.
[[nodiscard]] DatedRows training_times(const Config& config, const Dataset& train,
                                       const PreparedDirectory* stored = nullptr, const data::OwnUsers& own = {});

/// Completes `run.model` with the facts of its data, the cold rows and the adjustments. With `keeps_seen`, it sets
/// `Model::seen`, which may refer to the data. If it `evaluates`, it completes `run.outcome` with the baselines, and
/// measures the held-out sets again if the scores may have changed. Otherwise it reads only the data that the model
/// needs. The seen items and the outcome's test set cover only the users of `own`.
void finish_model(Run& run, bool keeps_seen, bool evaluates, const data::OwnUsers& own = {});

}  // namespace concerto
