// Translates a configuration into the options of the training and compute layers.
#pragma once

#include <string>
#include <vector>

#include "concerto/compute/backend.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/train/trainer.hpp"

namespace concerto {

/// Parses `names`, or returns the objective's default metrics if it is empty. Throws Error{kBadInput} for an unknown
/// metric.
[[nodiscard]] std::vector<Metric> parse_metrics(const std::vector<std::string>& names, bool is_implicit);

/// Returns the training options for `given`, with its defaults resolved. Throws Error{kBadInput} for an unknown metric.
[[nodiscard]] TrainOptions train_options(const Config& given);
/// Returns the training options for a trial of a search, which is evaluated only after its last epoch.
[[nodiscard]] TrainOptions trial_options(const Config& config);

/// Returns the part of the shape that does not depend on the data.
[[nodiscard]] MemoryShape memory_shape(const TrainOptions& options);
[[nodiscard]] MemoryShape memory_shape(const TrainOptions& options, const Dataset& data, unsigned threads);

}  // namespace concerto
