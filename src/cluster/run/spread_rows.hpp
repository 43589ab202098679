// The partitioned side of a finished model, which no worker has whole. Each worker reads the rows that it holds, and
// can compute lost ones from the other side.
#pragma once

#include <span>
#include <vector>

#include "concerto/model/model.hpp"
#include "concerto/train/shards.hpp"
#include "concerto/train/trainer.hpp"

#include "cluster/exchange/rank_steps.hpp"

namespace concerto {

/// Moves the partial table of `side` behind its reader, which solves the other rows when they are asked for.
/// Returns the rows that it held. The backend and the data outlive the model.
std::vector<RowRange> read_rows_on_demand(Model& model, Side side, Backend& backend, const Dataset& data,
                                          TrainOptions options);

/// By all members. Gives each block to a worker that holds it, preferably its owner. Returns how many blocks
/// nobody holds; their owners stay.
std::size_t locate_rows(RankSteps& steps, std::span<const RowRange> held, TableShards& shards);

/// By all members. Gives each of them all items, if these are partitioned.
void gather_items(Model& model, const TableShards& items, const data::Team& team);

}  // namespace concerto
