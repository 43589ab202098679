// Adds ids to an id map, or removes some, without changing the order of its rows.
#pragma once

#include "concerto/data/id_map.hpp"

#include "table/reader.hpp"

namespace concerto {

/// Returns `known` with a row appended for each id of `column` that it lacks. An index map becomes an integer map if
/// the new ids would leave large gaps, and a numeric map becomes a label map if a new id is not an integer. All ids of
/// the result count as used. If `column` indexes a matrix with `shape` rows, an index map is extended to that size.
[[nodiscard]] IdMap extended_ids(const IdMap& known, const IdColumn& column, RowIndex shape);

/// Returns the same ids as string labels. In such a map, "007" and 7 are different ids.
[[nodiscard]] IdMap as_labels(const IdMap& ids);

/// Returns a map in which each row `r` has moved to `places[r]`, or is removed if that is `kNoRow`. All ids of the
/// result count as used.
[[nodiscard]] IdMap remap_id_rows(const IdMap& known, std::span<const RowIndex> places);

}  // namespace concerto
