// Decides how often new items appear in the lists of an implicit model with item features.
//
// The feature map gives a cold item a direction, but says little about the demand for it. So all cold factors get one
// scale, at which new items fill a given share of the lists of a sample of users. An item's first interactions would
// give it factors with a very small norm, so it moves only gradually from its cold factors to its trained ones.
#pragma once

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"

#include "recommend/adjust/dated_rows.hpp"

namespace concerto {

/// Sets the scale of the item feature map, if there is one, and recomputes the cold items.
void calibrate_cold_items(Model& model, const Config& config, const DatedRows& data, const Log& log);

/// Moves the items that have few interactions towards their cold factors, if the model is calibrated.
void blend_rare_items(Model& model);

/// Scales down the cold items that are new or changed compared with `before`, so that all cold items together fill
/// little more than the model's target fraction of list positions. A model.cold_scale above 1 allows more. The other
/// items keep their scores.
void limit_added_items(Model& model, const Model& before);

}  // namespace concerto
