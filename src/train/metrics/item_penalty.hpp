// Computes the L2 penalty of items on a worker that does not keep the items' interactions in memory.
#pragma once

#include <span>
#include <vector>

#include "concerto/model/factors.hpp"
#include "concerto/model/objective.hpp"

#include "data/dataset.hpp"

namespace concerto {

/// Returns, for each row of `side`, the number of interactions that count toward its penalty (see `Objective::counts`).
/// The result is only valid for `rows`. Their interactions are read if the count depends on the values.
[[nodiscard]] std::vector<EntryIndex> counted_entries(const Dataset& data, const Objective& objective,
                                                      std::span<const RowRange> rows, Side side = Side::kItems);

/// Computes the same sum as `Backend::penalty`, from the `counts` of `counted_entries` and the total number of `users`.
[[nodiscard]] double item_penalty(const FactorTable& items, RowRange rows, std::span<const EntryIndex> counts,
                                  const Objective& objective, RowIndex users);

}  // namespace concerto
