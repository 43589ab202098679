// Computes the L2 penalty of items on a worker that does not keep the items' interactions in memory.
#pragma once

#include <span>
#include <vector>

#include "concerto/model/factors.hpp"
#include "concerto/model/objective.hpp"

#include "data/dataset.hpp"

namespace concerto {

/// Returns, for each of the ascending `rows` of `side`, the number of interactions that count toward its penalty (see
/// `Objective::counts`). Their interactions are read if that depends on the values, unless these `are_positive`.
[[nodiscard]] std::vector<EntryIndex> counted_entries(const Dataset& data, const Objective& objective,
                                                      std::span<const RowRange> rows, Side side = Side::kItems,
                                                      bool are_positive = false);

/// Computes the same sum as `Backend::penalty`, from the counted entries by item and the total number of `users`.
[[nodiscard]] double item_penalty(const FactorTable& items, RowRange rows, std::span<const EntryIndex> counts,
                                  const Objective& objective, RowIndex users);

}  // namespace concerto
