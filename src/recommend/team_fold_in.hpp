// Folds in users against the items of a model, which may be spread over the workers of a team.
#pragma once

#include <functional>

#include "concerto/model/model.hpp"

#include "base/team.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {

/// Calls `visit` for consecutive ranges of the rows of `histories`. `solve` is valid during the call, and for histories
/// that name only the items of these rows. `backend` computes what all users share, such as the Gram matrix.
///
/// If the model's items are partial, those that a range names are fetched from their owners, `rows_of_fetch` at a time.
/// All members of `team` then call this together, each with its own histories.
void fold_in_together(const Model& model, const CompressedRows& histories, const data::Team& team, Backend& backend,
                      const std::function<void(RowRange rows, const FoldIn& solve)>& visit);

}  // namespace concerto
