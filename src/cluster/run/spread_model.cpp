// Reads, locates and restores the rows of a partitioned model (see spread_model.hpp).
#include "cluster/run/spread_model.hpp"

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "train/features/row_priors.hpp"
#include "train/lost_rows.hpp"

namespace concerto {

SpreadModel::SpreadModel(Model& model, LostRowProblem problem, MirrorCopy mirrors)
    : problem_(std::move(problem)),
      mirrors_(std::move(mirrors)),
      tables_{Table{std::move(model.users)}, Table{std::move(model.items)}} {
  // Every worker of an SGD job has the other side whole, so it needs no other worker for lost rows.
  if (table(problem_.home).held.is_partial() && !has_mirrors()) solve_missing_rows_on_demand();
}

void SpreadModel::solve_missing_rows_on_demand() {
  Table& home = table(problem_.home);
  home.read = make_completing_reader(problem_.backend, problem_.data, problem_.options, problem_.home, home.held,
                                     table(other_side(problem_.home)).held);
}

void SpreadModel::restore(Model& model) {
  model.adjustments = nullptr;
  model.features = {};
  for (const Side side : {Side::kUsers, Side::kItems}) {
    Table& mine = table(side);
    FactorTable& factors = side == Side::kUsers ? model.users : model.items;
    RowReader& read = side == Side::kUsers ? model.read_users : model.read_items;
    read = mine.read;
    if (mine.held.is_partial()) {
      factors = FactorTable::partial(mine.held.shape());
      if (!read) read = std::bind_front(copy_held_rows, std::cref(mine.held));
    } else {
      factors = side == Side::kUsers ? mine.held.window({0, mine.held.rows()}) : mine.held;
    }
  }
}

std::size_t SpreadModel::locate(ShardPlan& plan, const data::Team& team) {
  std::size_t lost = 0;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (!table(side).held.is_partial()) continue;
    const std::vector<std::vector<RowRange>> held = team.gather(table(side).held.held());
    TableShards& shards = side == Side::kUsers ? plan.users : plan.items;
    for (std::size_t b = 0; b < shards.blocks.size(); ++b) {
      const auto holds = [&](const std::vector<RowRange>& rows) { return has_rows(rows, shards.blocks[b]); };
      if (holds(held[shards.owners[b]])) continue;
      const auto holder = std::ranges::find_if(held, holds);
      if (holder == held.end()) {
        ++lost;
      } else {
        shards.owners[b] = static_cast<Rank>(holder - held.begin());
      }
    }
  }
  if (lost > 0 && has_mirrors()) recompute(plan, team);
  return lost;
}

/// The priors are fitted to the rows that this worker has.
void SpreadModel::recompute(const ShardPlan& plan, const data::Team& team) {
  SpreadFactors factors{plan};
  factors.mirrors = mirrors_;
  factors.read_block = [&](Side side, std::uint32_t b) {
    return copy_held_rows(table(side).held, plan.of(side).blocks[b]);
  };
  std::array<std::optional<RowPriors>, 2> priors;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const FactorTable& held = table(side).held;
    factors.lost_rows(side) = rows_without(owned_rows(plan.of(side), static_cast<Rank>(team.index())), held.held());
    const auto index = static_cast<std::size_t>(side);
    RowPriors& map = priors.at(index).emplace(
        problem_.data, side, problem_.options, [&held]() -> const FactorTable& { return held; },
        rows_without(std::vector{RowRange{0, held.rows()}}, held.held()));
    map.fit();
  }
  factors.priors_of = [&](Side side, std::span<const RowIndex> rows) {
    return priors.at(static_cast<std::size_t>(side)).value().priors_of(rows);
  };
  const std::array<FactorTable, 2> made = recompute_lost_blocks(problem_, factors, team);
  for (std::size_t side = 0; side < made.size(); ++side) {
    for (const RowRange rows : made.at(side).held()) tables_.at(side).held.copy_rows(made.at(side), rows, rows.begin);
  }
}

void SpreadModel::complete_alone(const MemoryBudget& budget) {
  if (!has_mirrors()) return;
  constexpr std::uint64_t kCopies = 3;
  Table& home = table(problem_.home);
  Table& other = table(other_side(problem_.home));
  const std::uint64_t need = kCopies * FactorTable::bytes(other.held.shape());
  if (const std::uint64_t room = memory_left(budget); need > room)
    throw memory_error(need, room, budget, "saving the model without the other workers", "set output.checkpoints");
  other.held = concerto::complete_alone(problem_, home.held, other.held, std::exchange(mirrors_, {}));
  solve_missing_rows_on_demand();
}

}  // namespace concerto
