// Reads the rows of a model that belong to one worker of a team.
//
// If a job partitions the items, `Model::items` is a partial table that holds exactly the worker's own items. Each
// worker then changes only these, and sums over items are added up over the team.
#pragma once

#include <optional>
#include <vector>

#include "concerto/model/model.hpp"

#include "data/own_users.hpp"

namespace concerto {

/// Divides the worker's users, in its local row numbering, into batches whose factors take at most 8 MiB, or one chunk
/// of rows if that is larger.
[[nodiscard]] std::vector<RowRange> local_batches(const Model& model, const data::OwnUsers& own);
/// Returns the factors of the users in `local`, a batch from `local_batches`.
[[nodiscard]] FactorTable local_user_rows(const Model& model, const data::OwnUsers& own, RowRange local);

/// Returns the items that the model holds, with the team that shares them. If it holds all, that is a team of one.
[[nodiscard]] data::OwnUsers own_items(const Model& model, const data::Team& team);

/// If the model reads its items on demand, makes them a partial table of the rows `own`, or else a whole one.
void load_items(Model& model, const std::optional<std::vector<RowRange>>& own = {});

}  // namespace concerto
