// Applies data.outliers in an update. The caps are those of the training data, so that extreme values cannot raise
// them from one update to the next. The first update finds them, and the model's provenance keeps them.
#pragma once

#include <span>

#include "data/outliers/extremes.hpp"
#include "recommend/update/update.hpp"

namespace concerto {

/// Returns the range beyond which the value of a line is capped. `earlier` has the values that the model was trained
/// on. Warns of such values in `data`, or throws Error{kBadInput} if they are too many to be mistakes.
[[nodiscard]] data::OrdinaryRange value_caps(Model& model, std::span<const float> earlier, const UpdateData& data,
                                             const Log& log);

/// Caps the extreme sums among `all`, the interactions of the updated `model`. They were `before` until now.
void cap_sums(Model& model, const CompressedRows& before, CompressedMatrix& all, const UpdateData& data,
              const Log& log);

}  // namespace concerto
