// The partitioned side of a finished model, which no worker has whole. Each worker reads the rows that it holds, and
// can compute lost ones from the other side. The first worker reads any of them, a batch at a time.
#pragma once

#include <functional>
#include <span>
#include <vector>

#include "concerto/model/model.hpp"
#include "concerto/train/shards.hpp"

#include "cluster/exchange/rank_steps.hpp"
#include "setup/engine.hpp"

namespace concerto {

[[nodiscard]] inline Side spread_side(const Model& model) noexcept {
  return model.read_items ? Side::kItems : Side::kUsers;
}
/// It is empty if `model` has all rows in memory.
[[nodiscard]] inline const RowReader& spread_reader(const Model& model) noexcept {
  return model.reader_of(spread_side(model));
}

/// Moves the partial table of `side` behind its reader, which solves the other rows when they are asked for.
/// Returns the rows that it held. The backend and the data outlive the model.
std::vector<RowRange> read_rows_on_demand(Model& model, Side side, Backend& backend, const Dataset& data,
                                          TrainOptions options);

/// By all members. Gives each block to a worker that holds it, preferably its owner. Returns how many blocks
/// nobody holds; their owners stay.
std::size_t locate_rows(RankSteps& steps, std::span<const RowRange> held, TableShards& shards);

/// By all members, like RankSteps::work_together, but only the first does `work`. Its reader fetches rows from the
/// owners in `plan`, and is empty if `model` has all rows in memory.
/// Meanwhile, all workers share the rankings of `engine`, if there is one.
void work_with_all_rows(RankSteps& steps, const ShardPlan& plan, const Model& model,
                        const std::function<void(const RowReader&)>& work, Engine* engine = nullptr);

}  // namespace concerto
