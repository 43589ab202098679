// Gives access to the partitioned factor matrix of a finished model, which no worker has in full. Each worker reads the
// rows that it holds, and can recompute lost rows from the other matrix.
#pragma once

#include <span>
#include <vector>

#include "concerto/model/model.hpp"

#include "cluster/exchange/rank_steps.hpp"
#include "train/shards.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Replaces the model's partial matrix of `side` by a reader, which returns the held rows and solves the others on
/// demand. Returns the rows that the matrix held. `backend` and `data` must outlive the model.
std::vector<RowRange> read_rows_on_demand(Model& model, Side side, Backend& backend, const Dataset& data,
                                          TrainOptions options);

/// Assigns each block to a worker that holds it, preferably its owner. Returns the number of blocks that no worker
/// holds, which keep their owners. All members must call this.
std::size_t locate_rows(RankSteps& steps, std::span<const RowRange> held, TableShards& shards);

/// Gives every member all item factors, if the items are partitioned. All members must call this.
void gather_items(Model& model, const TableShards& items, const data::Team& team);

}  // namespace concerto
