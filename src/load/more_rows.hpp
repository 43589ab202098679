// Extends the matrices of a model after new rows were appended to its id maps.
#pragma once

#include <string>
#include <vector>

#include "concerto/model/model.hpp"

namespace concerto {

/// Throws Error{kBadInput} if `type` is an integer type and `after` has a non-integer id that is not in `before`.
/// `where` is the error's location.
void require_integer_ids(IdType type, const IdMap& before, const IdMap& after, const char* noun,
                         const std::string& where);

/// Returns a copy of `table` that is extended to `rows` rows. The new rows are zero. A partial table holds
/// them if it holds the last row.
[[nodiscard]] FactorTable with_more_rows(const FactorTable& table, RowIndex rows);

/// New factors for some rows of a matrix.
struct ChangedRows {
  std::vector<RowIndex> rows;  ///< The row in the matrix of each row of `factors`, or kNoRow to ignore it.
  FactorTable factors;
};

/// Returns a copy of `table` that is extended to `rows` rows, with `changed` applied. The other new rows are zero.
[[nodiscard]] FactorTable with_changed_rows(const FactorTable& table, RowIndex rows, const ChangedRows& changed);
/// Returns a reader that applies `changed` to the matrix that `read` reads on demand. That matrix has `known` rows.
/// Rows beyond these are zero unless they are changed.
[[nodiscard]] RowReader with_changed_rows(RowReader read, RowIndex known, const ChangedRows& changed);
/// Sets the user factors of `model` to those of `old`, extended to all of `model.user_ids` and with `changed` applied.
/// They are read on demand if those of `old` are.
void set_updated_users(Model& model, const Model& old, const ChangedRows& changed);

/// Returns `matrix` extended to the given size. The new rows are empty, and the interactions are shared with `matrix`.
[[nodiscard]] SharedRows with_more_rows(const SharedRows& matrix, RowIndex rows, RowIndex columns);

/// Renumbers `pairs` from the user rows of `before` to those of `model`. Users and items that had no row may have one
/// in `model`.
[[nodiscard]] UserItems with_more_ids(const UserItems& pairs, const IdMap& before, const Model& model);

/// Returns `lines`, which may be null, with empty rows and columns appended.
[[nodiscard]] std::shared_ptr<const InputLines> with_more_rows(const InputLines* lines, RowIndex rows,
                                                               RowIndex columns);

}  // namespace concerto
