// Maintains a model's side features during updates and removals.
#pragma once

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

#include "load/more_rows.hpp"

namespace concerto {

/// Returns whether training regularized the rows of `side` toward features that the model does not store.
[[nodiscard]] bool lacks_priors(const Model& model, Side side);

/// Sets the cold rows to zero in `table`, which is a copy of the model's factors that begins at row `first`.
void zero_cold_rows(const Model& model, Side side, FactorTable& table, RowIndex first);
/// Returns the value for `FixedSide::cold_rows`, which is the number of rows that were added for cold ids.
[[nodiscard]] RowIndex appended_cold_rows(const Model& model, Side side);
/// Gives the updated `model` the features of `old`. A changed cold row becomes warm if it has enough interactions and
/// nonzero factors, and is otherwise dropped from `changed`. Warns if `lacks_priors()` is true.
void carry_over_features(const Model& old, const RowLengths& lengths, Side side, ChangedRows& changed, Model& model,
                         const Log& log);

/// Renumbers the features after a removal. `sources` has the old row of each new row, and `places` the new row of each
/// old row.
void renumber_features(Model& model, Side side, std::span<const RowIndex> sources, std::span<const RowIndex> places);

}  // namespace concerto
