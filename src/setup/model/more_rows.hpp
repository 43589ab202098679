// Extending the parts of a model after its id maps have got new last rows.
#pragma once

#include <string>

#include "concerto/model/model.hpp"

namespace concerto {

/// Throws Error{kBadInput} at `where` if the ids were given as integers, and a new one is none.
void require_integers(IdType type, const IdMap& before, const IdMap& after, const char* noun, const std::string& where);

/// The new rows are zero.
[[nodiscard]] FactorTable with_more_rows(const FactorTable& table, RowIndex rows);

/// The new rows are empty, and the entries are shared.
[[nodiscard]] SharedRows with_more_rows(const SharedRows& matrix, RowIndex rows, RowIndex columns);

/// Moves pairs from the rows of the users `before` to those of `model`, in which other users and items may have got
/// rows.
[[nodiscard]] UserItems with_more_ids(const UserItems& pairs, const IdMap& before, const Model& model);

}  // namespace concerto
