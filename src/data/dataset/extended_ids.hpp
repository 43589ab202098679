// Adds ids to an id map, or removes some, without changing the order of its rows.
#pragma once

#include "concerto/data/id_map.hpp"
#include "concerto/data/reader.hpp"

namespace concerto {

/// Returns `known` with a new last row for each id of `column` that it lacks. Indices become other integers if the new
/// ones are far apart, and integers become labels if a new id is no integer. All ids of the result count as used.
/// If `column` has the indices of a matrix with `shape` rows, indices are extended to that many.
[[nodiscard]] IdMap extended_ids(const IdMap& known, const IdColumn& column, RowIndex shape);

/// Returns the same ids as labels, beside which "007" is not 7.
[[nodiscard]] IdMap as_labels(const IdMap& ids);

/// Moves each row to its entry of `places`, or removes its id if that is kNoRow. All ids of the result count as used.
[[nodiscard]] IdMap remaining_ids(const IdMap& known, std::span<const RowIndex> places);

}  // namespace concerto
