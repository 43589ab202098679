// Reads, locates and gathers the rows of a partitioned factor matrix (see partitioned_rows.hpp).
#include "cluster/run/output/partitioned_rows.hpp"

#include <utility>

#include "cluster/exchange/gathered_values.hpp"
#include "load/own_rows.hpp"
#include "train/lost_rows.hpp"

namespace concerto {

std::vector<RowRange> read_rows_on_demand(Model& model, Side side, Backend& backend, const Dataset& data,
                                          TrainOptions options) {
  const bool is_users = side == Side::kUsers;
  FactorTable& table = is_users ? model.users : model.items;
  std::vector<RowRange> held = table.held();
  options.objective = model.objective;
  FactorTable own = std::exchange(table, FactorTable::partial(table.shape()));
  (is_users ? model.read_users : model.read_items) =
      make_completing_reader(backend, data, options, side, std::move(own), is_users ? model.items : model.users);
  return held;
}

std::size_t locate_rows(RankSteps& steps, std::span<const RowRange> held, TableShards& shards) {
  std::vector<std::byte> mine;
  mine.reserve(shards.blocks.size());
  for (const RowRange rows : shards.blocks) mine.push_back(has_rows(held, rows) ? std::byte{1} : std::byte{0});
  const std::vector<std::string> holdings = gather_messages(steps, mine);
  std::size_t lost = 0;
  for (std::size_t b = 0; b < shards.blocks.size(); ++b) {
    const auto holds = [b](const std::string& of_worker) { return of_worker.at(b) != 0; };
    if (holds(holdings[shards.owners[b]])) continue;
    const auto holder = std::ranges::find_if(holdings, holds);
    if (holder == holdings.end()) {
      ++lost;
    } else {
      shards.owners[b] = static_cast<Rank>(holder - holdings.begin());
    }
  }
  return lost;
}

void gather_items(Model& model, const TableShards& items, const data::Team& team) {
  const RowReader read = std::exchange(model.read_items, {});
  if (!read) return;
  model.items = FactorTable(model.items.shape());
  for (std::size_t b = 0; b < items.blocks.size(); ++b) {
    const RowRange rows = items.blocks[b];
    if (items.owners[b] == team.index()) model.items.copy_rows(read(rows), {0, rows.size()}, rows.begin);
  }
  all_reduce_rows(model.items, team);
}

}  // namespace concerto
