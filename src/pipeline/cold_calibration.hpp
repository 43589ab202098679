// Making cold items comparable with warm ones in one list.
//
// The map predicts the mean of the items that have the same features, which is shorter than any of them, so cold items
// would rarely reach a list. Calibration gives them one length, a little above that of the average warm item. Coarse
// features, such as a few genres, give many items the same direction, and these would fill a list together. Such
// items therefore stay closer to their predicted length.
#pragma once

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"

#include "model/feature_map.hpp"

namespace concerto {

/// Sets the calibration of the items' map for an implicit model. `features` and `counts` have a row for each item.
void calibrate_items(const Model& model, const CompressedRows& features, const RowLengths& counts,
                     const ModelConfig& config, FeatureMap& map);

/// Says how much of the lists of a few users the cold items fill. `model` has the cold rows and the rows of `train`.
void log_share_of_cold_items(const Model& model, const Dataset& train, const Log& log);

}  // namespace concerto
