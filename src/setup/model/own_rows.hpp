// The rows of a model that one member of a team works on.
#pragma once

#include <vector>

#include "concerto/model/model.hpp"

#include "data/owners/own_users.hpp"

namespace concerto {

/// Returns ranges for user_rows that cover the member's users and take at most a few megabytes each.
[[nodiscard]] std::vector<RowRange> own_batches(const Model& model, const data::OwnUsers& own);

/// Returns batches of that size in the member's own numbers. They may be larger, because they skip other members' rows.
[[nodiscard]] std::vector<RowRange> local_batches(const Model& model, const data::OwnUsers& own);
/// Returns the factors of such a batch.
[[nodiscard]] FactorTable local_user_rows(const Model& model, const data::OwnUsers& own, RowRange local);

/// Reads the member's users once if they are computed on demand, and keeps them.
void hold_own_users(Model& model, const data::OwnUsers& own);

/// Gives all members the rows of a table, each of which is zero on all members but one.
void unite_rows(FactorTable& table, const data::Team& team);

}  // namespace concerto
