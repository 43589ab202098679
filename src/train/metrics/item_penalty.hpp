// The penalty of items on a worker that does not keep their entries.
#pragma once

#include <span>
#include <vector>

#include "concerto/data/dataset.hpp"
#include "concerto/model/factors.hpp"
#include "concerto/model/objective.hpp"

namespace concerto {

/// By item or user, the number of entries that count for its penalty (Objective::counts). It is right for those in
/// `rows`, whose entries are read if that depends on their values.
[[nodiscard]] std::vector<EntryIndex> counted_entries(const Dataset& data, const Objective& objective,
                                                      std::span<const RowRange> rows, Side side = Side::kItems);

/// What Backend::penalty returns, from those counts and the number of users.
[[nodiscard]] double item_penalty(const FactorTable& items, RowRange rows, std::span<const EntryIndex> counts,
                                  const Objective& objective, RowIndex users);

}  // namespace concerto
