// What a configuration asks of training, as the train and compute layers take it.
#pragma once

#include <string>
#include <vector>

#include "concerto/config/config.hpp"

#include "compute/backend.hpp"
#include "data/dataset.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// The metrics that are named, or where none are, those that suit the objective. Error{kBadInput} for what is none.
[[nodiscard]] std::vector<Metric> parse_metrics(const std::vector<std::string>& names, bool is_implicit);

/// `given` with its defaults resolved. Error{kBadInput} for metrics that are none.
[[nodiscard]] TrainOptions train_options(const Config& given);
/// The same for a trial of a search, which is evaluated only after its last epoch.
[[nodiscard]] TrainOptions trial_options(const Config& config);

/// Returns the part of the shape that does not depend on the data.
[[nodiscard]] MemoryShape memory_shape(const TrainOptions& options);
[[nodiscard]] MemoryShape memory_shape(const TrainOptions& options, const Dataset& data, unsigned threads);

}  // namespace concerto
