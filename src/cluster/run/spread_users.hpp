// The users of a finished model that no worker has whole. Each worker reads those that it holds, and can compute lost
// ones from the items. The first worker reads any of them, a batch at a time.
#pragma once

#include <functional>
#include <span>
#include <vector>

#include "concerto/model/model.hpp"
#include "concerto/train/shards.hpp"

#include "cluster/exchange/rank_steps.hpp"
#include "setup/engine.hpp"

namespace concerto {

/// Moves the partial users of `model` behind Model::read_users, which solves the others when they are asked for.
/// Returns the rows that it held. The backend and the data outlive the model.
std::vector<RowRange> read_users_on_demand(Model& model, Backend& backend, const Dataset& data, TrainOptions options);

/// By all members. Gives each block of users to a worker that holds it, preferably its owner. Returns how many blocks
/// nobody holds; their owners stay.
std::size_t locate_users(RankSteps& steps, std::span<const RowRange> held, TableShards& users);

/// By all members, like RankSteps::work_together, but only the first does `work`. Its reader fetches rows from the
/// owners in `users`, and is empty if `model` has all users in memory.
/// Meanwhile, all workers share the rankings of `engine`, if there is one.
void work_with_all_users(RankSteps& steps, const TableShards& users, const Model& model,
                         const std::function<void(const RowReader&)>& work, Engine* engine = nullptr);

}  // namespace concerto
