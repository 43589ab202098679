// SGD over a grid of blocks: how the grid is made, and the states of rows during a pass.
//
// Sources: Gemulla et al. 2011 (strata of independent blocks); Chin et al. 2015 (one adaptive rate a row).
#include <algorithm>
#include <cmath>

#include "compute/sgd_order.hpp"
#include "core/cpu_backend.hpp"
#include "core/row_kernel.hpp"
#include "sgd/sgd_grid.hpp"
#include "sgd/sgd_kernel.hpp"
#include "sgd/sgd_queue.hpp"
#include "sgd/sgd_waves.hpp"

namespace concerto::cpu {
namespace {

constexpr std::uint32_t kMostTilesOfSide = 256;

/// Makes the blocks of one range of users. `block_of`: each item's column of blocks.
void fill_blocks(const CompressedRows& by_user, RowRange users, std::span<const RowRange> item_blocks,
                 std::span<const std::uint8_t> block_of, std::span<SgdBlock> blocks) {
  std::vector<std::size_t> counts(blocks.size());
  for (EntryIndex k = by_user.offsets[users.begin]; k < by_user.offsets[users.end]; ++k)
    ++counts[block_of[by_user.columns[k]]];
  for (std::size_t q = 0; q < blocks.size(); ++q) blocks[q].entries.reserve(counts[q]);
  for (RowIndex u = users.begin; u < users.end; ++u) {
    for (EntryIndex k = by_user.offsets[u]; k < by_user.offsets[u + 1]; ++k) {
      blocks[block_of[by_user.columns[k]]].entries.emplace_back() = {u, by_user.columns[k], by_user.value(k)};
    }
  }
  for (std::size_t q = 0; q < blocks.size(); ++q) blocks[q].waves = order_in_waves(blocks[q].entries, item_blocks[q]);
}

/// By row. Only the rows that have entries in the grid are written, so only these take memory.
using RowStates = std::vector<SgdRowState, UninitializedAllocator<SgdRowState>>;

/// The states at the start of a pass.
RowStates load_states(ThreadPool& pool, const TableBuffer& table, const GridBuffer& grid, Side side,
                      const Objective& objective) {
  RowStates states(table.factors.rows());
  const double exponent = objective.regularization_exponent - 1.0;
  grid.for_each_row(pool, side, [&](RowIndex row) {
    const double weight = exponent == 0.0 ? 1.0 : std::pow(static_cast<double>(grid.count(side, row)), exponent);
    states[row] = {table.accumulators[row], table.factors.bias(row),
                   squared_norm(table.factors.row(row).data(), table.factors.stride()), static_cast<float>(weight)};
  });
  return states;
}

/// Puts accumulators and biases of the same rows back.
void store_states(ThreadPool& pool, const RowStates& states, const GridBuffer& grid, Side side, TableBuffer& table) {
  grid.for_each_row(pool, side, [&](RowIndex row) {
    table.accumulators[row] = states[row].accumulator;
    if (table.factors.shape().biases) table.factors.biases()[row] = states[row].bias;
  });
}

/// The tiles on a side of a block: enough to occupy all threads, as long as a tile has a few thousand entries.
std::uint32_t tiles_of_block(EntryIndex entries, std::uint32_t blocks, unsigned threads) {
  constexpr EntryIndex kFewestEntries = 4096;
  std::uint32_t tiles = 1;
  for (EntryIndex side = 2 * EntryIndex{blocks}; blocks * tiles < threads; side += blocks, ++tiles) {
    if (side > kMostTilesOfSide || side * side * kFewestEntries > entries) break;
  }
  return tiles;
}

}  // namespace

std::unique_ptr<Buffer> CpuBackend::load_grid_of_rank(const CompressedRows& by_user, const CompressedRows& by_item,
                                                      const RowCounts& counts, std::uint32_t rank) {
  CONCERTO_CHECK(by_user.entries() == by_item.entries(), "the orientations differ in entries");
  CONCERTO_CHECK((counts.users.empty() || counts.users.size() == by_user.rows) &&
                     (counts.items.empty() || counts.items.size() == by_item.rows),
                 "counts of other rows than the grid's");
  auto grid = std::make_unique<GridBuffer>(by_user, by_item);
  grid->counts = counts;
  const std::uint64_t item_bytes = FactorTable::bytes({RowLengths(by_item).rows_with_entries(), rank, false});
  const std::uint32_t blocks = sgd_blocks_by_bytes(by_user.entries(), by_user.rows, by_item.rows, item_bytes);
  grid->tiles = tiles_of_block(by_user.entries(), blocks, pool_.size());
  grid->side = blocks * grid->tiles;
  const std::vector<RowRange> user_blocks = sgd_cut(by_user, grid->side);
  const std::vector<RowRange> item_blocks = sgd_cut(by_item, grid->side);
  const std::size_t side = grid->side;
  static_assert(SgdLimits().max_blocks_per_side <= kMostTilesOfSide);
  std::vector<std::uint8_t> block_of;
  for (std::size_t q = 0; q < side; ++q) block_of.resize(item_blocks[q].end, static_cast<std::uint8_t>(q));
  grid->blocks.resize(side * side);
  pool_.parallel_for(side, 1, [&](std::size_t p, std::size_t, unsigned) {
    fill_blocks(by_user, user_blocks[p], item_blocks, block_of, std::span(grid->blocks).subspan(p * side, side));
  });
  return grid;
}

bool CpuBackend::detach_grid(Buffer& grid) {
  auto& held = buffer_as<GridBuffer>(&grid);
  if (held.counts.users.empty() || held.counts.items.empty() || held.is_detached) return held.is_detached;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const RowLengths lengths = held.orientation(side);
    std::vector<RowIndex>& rows = held.detached_rows[static_cast<std::size_t>(side)];
    rows.reserve(lengths.rows_with_entries());
    for (RowIndex row = 0; row < lengths.rows; ++row) {
      if (lengths.count(row) > 0) rows.push_back(row);
    }
  }
  return held.is_detached = true;
}

void CpuBackend::sgd_epoch(const SgdStep& step) {
  const auto& grid = buffer_as<GridBuffer>(step.grid);
  auto& users = buffer_as<TableBuffer>(step.users);
  auto& items = buffer_as<TableBuffer>(step.items);
  CONCERTO_CHECK(!step.objective.is_implicit(), "SGD serves explicit objectives only");
  CONCERTO_CHECK(users.factors.rows() == grid.by_user.view.rows && items.factors.rows() == grid.by_item.view.rows,
                 "the grid and the tables differ in size");
  CONCERTO_CHECK(
      users.factors.rank() == items.factors.rank() && users.factors.shape().biases == items.factors.shape().biases,
      "the tables differ in rank or biases");
  RowStates user_states = load_states(pool_, users, grid, Side::kUsers, step.objective);
  RowStates item_states = load_states(pool_, items, grid, Side::kItems, step.objective);
  SgdPass pass;
  pass.users = users.factors.data();
  pass.items = items.factors.data();
  pass.user_states = user_states.data();
  pass.item_states = item_states.data();
  pass.stride = users.factors.stride();
  const double scale = step.value_scale;
  pass.inverse_rank = static_cast<float>(1.0 / (scale * scale * scale)) / static_cast<float>(users.factors.rank());
  pass.rate = static_cast<float>(step.rate / scale);
  pass.bias_times = static_cast<float>(scale);
  pass.regularization = static_cast<float>(step.objective.regularization);
  pass.bias_regularization = static_cast<float>(step.objective.bias_regularization);
  pass.mean = static_cast<float>(step.objective.mean);
  pass.biases = users.factors.shape().biases;
  pass.nonnegative = step.nonnegative;
  run_tiles(pool_, grid.tiles, sgd_strata(grid.side / grid.tiles, step.seed, step.epoch),
            [&](std::size_t tile) { sgd_block(pass, grid.blocks[tile].waves, grid.blocks[tile].entries); });
  store_states(pool_, user_states, grid, Side::kUsers, users);
  store_states(pool_, item_states, grid, Side::kItems, items);
}

}  // namespace concerto::cpu
