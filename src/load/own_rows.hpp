// Reads the rows of a model that belong to one worker of a team.
#pragma once

#include <vector>

#include "concerto/model/model.hpp"

#include "data/own_users.hpp"

namespace concerto {

/// Divides the worker's users into ranges for `user_rows`. The factors of each range take at most 8 MiB, or one chunk
/// of rows if that is larger.
[[nodiscard]] std::vector<RowRange> own_user_batches(const Model& model, const data::OwnUsers& own);

/// Returns batches with the size limit of `own_user_batches`, but in the worker's local row numbering. One batch may
/// combine several of those ranges, because the local numbering skips other workers' rows.
[[nodiscard]] std::vector<RowRange> local_batches(const Model& model, const data::OwnUsers& own);
/// Returns the factors of the users in `local`, a batch from `local_batches`.
[[nodiscard]] FactorTable local_user_rows(const Model& model, const data::OwnUsers& own, RowRange local);

/// Caches the worker's users in memory if the model reads or computes them on demand.
void cache_own_users(Model& model, const data::OwnUsers& own);

/// Gives every worker the complete `table` by summing it over the team. Each row must be zero on all workers but one.
void all_reduce_rows(FactorTable& table, const data::Team& team);

}  // namespace concerto
