// The side features of a model in updates and removals.
#pragma once

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// Whether training regularized these rows towards features that the model has not stored.
[[nodiscard]] bool lacks_priors(const Model& model, Side side);

/// Sets the cold rows in a copy of a model's factors to zero, and returns FixedSide::cold_rows.
RowIndex hide_cold_rows(const Model& model, Side side, FactorTable& table);
/// Gives an updated model the features of `old`. Rows with enough interactions are no longer cold, and the others get
/// back the factors that hide_cold_rows() has cleared. Warns if the model lacks_priors().
void keep_cold_rows(const Model& old, const RowLengths& lengths, Side side, Model& model, const Log& log);

/// Renumbers the features after a removal. `sources` has the old row of each new one, and `places` the reverse.
void keep_features_of(Model& model, Side side, std::span<const RowIndex> sources, std::span<const RowIndex> places);

}  // namespace concerto
