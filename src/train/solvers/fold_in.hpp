// Folding in: the factors of users that training did not see, from their histories, with the items fixed.
#pragma once

#include <span>
#include <vector>

#include "concerto/model/objective.hpp"

#include "compute/backend.hpp"

namespace concerto {

/// One row for each row of `histories` (rows: new users, columns: item rows of the model), as the last ALS half-sweep
/// would have solved it: exact up to rank 1,024, by CG to convergence above. Users without entries are zero.
/// With the softmax loss, a user takes a few gradient steps from the mean of their items.
[[nodiscard]] FactorTable fold_in_users(Backend& backend, const FactorTable& items, const CompressedRows& histories,
                                        const Objective& objective);

/// Y^T Y of some items: the upper triangle row by row. Those of several tables add up. rank^2 flops a row.
[[nodiscard]] std::vector<double> gram_of_items(Backend& backend, const FactorTable& items);

/// fold_in_users at a cost that does not grow with the items: `met` has only those that the histories have, and is what
/// their columns are rows of. `gram` is that of all `items`; for implicit objectives, else ignored. Squared loss only.
/// Each user is regularized towards their row of `prior` unless that is null.
[[nodiscard]] FactorTable fold_in_users(Backend& backend, const FactorTable& met, const CompressedRows& histories,
                                        const Objective& objective, std::span<const double> gram, RowIndex items,
                                        const FactorTable* prior = nullptr);

}  // namespace concerto
