// Extending the parts of a model after its id maps have got new last rows.
#pragma once

#include <string>
#include <vector>

#include "concerto/model/model.hpp"

namespace concerto {

/// Throws Error{kBadInput} at `where` if the ids were given as integers, and a new one is none.
void require_integers(IdType type, const IdMap& before, const IdMap& after, const char* noun, const std::string& where);

/// The new rows are zero.
[[nodiscard]] FactorTable with_more_rows(const FactorTable& table, RowIndex rows);

/// New factors for some rows of a matrix.
struct ChangedRows {
  std::vector<RowIndex> rows;  ///< The row in the matrix of each row of `factors`, or kNoRow to ignore it.
  FactorTable factors;
};

/// Returns a copy with so many `rows`, and with the changes. The other new rows are zero.
[[nodiscard]] FactorTable with_changed_rows(const FactorTable& table, RowIndex rows, const ChangedRows& changed);
/// The same for a matrix of `known` rows that is read on demand.
[[nodiscard]] RowReader with_changed_rows(RowReader read, RowIndex known, const ChangedRows& changed);
/// Gives `model` a row for each of its user ids, from `old` and `changed`. It reads them on demand if `old` does.
void change_users(Model& model, const Model& old, const ChangedRows& changed);

/// The new rows are empty, and the entries are shared.
[[nodiscard]] SharedRows with_more_rows(const SharedRows& matrix, RowIndex rows, RowIndex columns);

/// Moves pairs from the rows of the users `before` to those of `model`, in which other users and items may have got
/// rows.
[[nodiscard]] UserItems with_more_ids(const UserItems& pairs, const IdMap& before, const Model& model);

}  // namespace concerto
