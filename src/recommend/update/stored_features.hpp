// The side features of a model in updates and removals.
#pragma once

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

#include "setup/model/more_rows.hpp"

namespace concerto {

/// Whether training regularized these rows towards features that the model has not stored.
[[nodiscard]] bool lacks_priors(const Model& model, Side side);

/// Sets the cold rows to zero in a copy of a model's factors, which begins at the row `first`.
void hide_cold_rows(const Model& model, Side side, FactorTable& table, RowIndex first);
/// Returns FixedSide::cold_rows.
[[nodiscard]] RowIndex appended_cold_rows(const Model& model, Side side);
/// Gives an updated model the features of `old`. Changed rows with enough interactions are no longer cold, and the
/// other cold rows are taken out of `changed`. Warns if the model lacks_priors().
void keep_cold_rows(const Model& old, const RowLengths& lengths, Side side, ChangedRows& changed, Model& model,
                    const Log& log);

/// Renumbers the features after a removal. `sources` has the old row of each new one, and `places` the reverse.
void keep_features_of(Model& model, Side side, std::span<const RowIndex> sources, std::span<const RowIndex> places);

}  // namespace concerto
