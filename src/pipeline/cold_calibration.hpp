// Making cold items comparable with warm ones in one list.
//
// The map predicts the mean of the items that have the same features, which is shorter than any of them, so cold items
// would rarely reach a list. Calibration gives them one length, a little above that of the average warm item. Coarse
// features, such as a few genres, give many items the same direction, and these would fill a list together. The coarser
// the features are, the less is therefore changed.
#pragma once

#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"

#include "model/feature_map.hpp"

namespace concerto {

/// Sets the calibration of the items' map for an implicit model. `features` and `counts` have a row for each item.
void calibrate_items(const Model& model, const CompressedRows& features, const RowLengths& counts,
                     const ModelConfig& config, FeatureMap& map);

}  // namespace concerto
