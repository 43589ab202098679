// The entries of a rank's blocks as these change hands, and blocks of which no copy is left (see asynchronous.hpp).
#include <algorithm>
#include <numeric>
#include <span>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/train/shards.hpp"

#include "asynchronous_impl.hpp"
#include "solver_steps.hpp"

namespace concerto {

std::vector<RowRange> AsynchronousTrainer::Impl::rows_of(std::span<const BlockId> blocks, Side side) const {
  std::vector<RowRange> ranges;
  for (const BlockId b : blocks) {
    if (plan_.blocks[b].table != side) continue;
    if (!ranges.empty() && ranges.back().end == plan_.rows[b].begin) {
      ranges.back().end = plan_.rows[b].end;
    } else {
      ranges.push_back(plan_.rows[b]);
    }
  }
  return ranges;
}

void AsynchronousTrainer::Impl::own(std::span<const BlockId> blocks) {
  loaded_.assign(blocks.begin(), blocks.end());
  std::erase_if(loaded_, [&](BlockId b) { return plan_.blocks[b].has_many_writers; });
  std::ranges::sort(loaded_);
  grids_.clear();
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TableSide& mine = sides_[index(side)];
    mine.ratings.reset();
    mine.entries = {};
    if (is_sgd()) continue;
    mine.entries = data_.rows(side, rows_of(loaded_, side));
    mine.ratings = backend_.load_ratings(mine.entries.view());
  }
  if (!is_sgd()) return;
  ThreadPool one(1);
  const CompressedMatrix by_user = data_.rows(Side::kUsers, rows_of(loaded_, Side::kUsers));
  sides_[index(Side::kItems)].entries = transpose(by_user.view(), one);
}

/// Blocks that are being taken over count: their take-overs end one by one, and entries are to be read once.
void AsynchronousTrainer::Impl::note_owners(const Replicator& replicator) {
  wanted_.clear();
  for (BlockId b = 0; b < plan_.blocks.size(); ++b) {
    if (!plan_.blocks[b].has_many_writers && (replicator.owns(b) || replicator.is_taking_over(b))) wanted_.push_back(b);
  }
}

void AsynchronousTrainer::Impl::load(const BlockStep& step) {
  // sgd passes over all entries that are here. Other solvers go on at once when they have only given blocks away.
  if (is_sgd() ? loaded_ != wanted_ : !std::ranges::includes(loaded_, wanted_)) own(wanted_);
  if (is_sgd()) grid_of(step);
}

AsynchronousTrainer::Impl::Grid& AsynchronousTrainer::Impl::grid_of(const BlockStep& step) {
  const auto found = std::ranges::find(grids_, step.blocks, &Grid::blocks);
  if (found != grids_.end()) return *found;
  // After a change of members steps are cut otherwise.
  std::erase_if(
      grids_, [&](const Grid& old) { return std::ranges::find_first_of(old.blocks, step.blocks) != old.blocks.end(); });
  Grid& grid = grids_.emplace_back();
  grid.blocks = step.blocks;
  std::vector<BlockId> sorted = step.blocks;
  std::ranges::sort(sorted);
  ThreadPool one(1);
  grid.by_item = keep_rows(sides_[index(Side::kItems)].entries.view(), rows_of(sorted, Side::kItems));
  grid.by_user = transpose(grid.by_item.view(), one);
  grid.buffer = backend_.load_grid(grid.by_user.view(), grid.by_item.view(),
                                   {sides_[index(Side::kUsers)].counts, sides_[index(Side::kItems)].counts});
  return grid;
}

void AsynchronousTrainer::Impl::prepare_recovery(const BlockStep& step, const Replicator& replicator) {
  std::vector<BlockId> read;
  for (BlockId b = 0; b < plan_.blocks.size(); ++b) {
    if (plan_.blocks[b].is_read_by_all || std::ranges::binary_search(step.blocks, b)) read.push_back(b);
  }
  for (const BlockId b : read) scatter(b, states_[b], side_of(b).transit);
  write(read);
  for (const BlockId b : read) is_stale_[b] = true;  // steps read own deltas too
  held_clocks_.clear();
  for (const BlockId b : step.blocks) held_clocks_.push_back(replicator.clock(b));
}

Recovery AsynchronousTrainer::Impl::recover(const BlockStep& step, const TrainingState* snapshot) {
  Recovery recovery;
  std::vector<BlockId> rest;
  for (std::size_t i = 0; i < step.blocks.size(); ++i) {
    if (snapshot != nullptr && snapshot->course.epoch >= epochs_before_ + held_clocks_[i]) {
      restore(step.blocks[i], step.table == Side::kUsers ? snapshot->users : snapshot->items);
      recovery.clocks.push_back(snapshot->course.epoch - epochs_before_);
      ++recovery.restored;
    } else {
      rest.push_back(step.blocks[i]);
      recovery.clocks.push_back(step.clock);
    }
  }
  if (!rest.empty() && !plan_.blocks[rest.front()].has_many_writers) recompute(step.table, rest);
  take_results(step.blocks);
  return recovery;
}

void AsynchronousTrainer::Impl::restore(BlockId block, const TableState& from) {
  HostRows& to = side_of(block).transit;
  for (RowIndex r = plan_.rows[block].begin; r < plan_.rows[block].end; ++r) {
    std::ranges::copy(from.factors.row(r), to.factors.row(r).begin());
    if (options_.objective.biases) to.factors.biases()[r] = from.factors.biases()[r];
    if (is_sgd()) to.state[r] = from.rates[r];
  }
}

void AsynchronousTrainer::Impl::recompute(Side side, std::span<const BlockId> blocks) {
  TableSide& mine = sides_[index(side)];
  const TableSide& other = sides_[1 - index(side)];
  const std::vector<RowRange> ranges = rows_of(blocks, side);
  const CompressedMatrix entries = data_.rows(side, ranges);
  const auto ratings = backend_.load_ratings(entries.view());
  const auto gram = options_.objective.is_implicit() ? backend_.gram(*other.table) : nullptr;
  const TrainOptions exactly = exact_solver(options_);
  for (const RowRange rows : ranges) {
    solve_rows(backend_, exactly, options_.objective,
               {ratings.get(), other.table.get(), gram.get(), mine.table.get(), false}, rows, 0.0);
    begin_read(mine, rows);
  }
  backend_.finish_reads();
  if (is_sgd()) fit_users_for_sgd(ranges);
}

/// With the rate of a new row the first steps would undo the solution: an entry is taken to have added as much to its
/// user's as to its item's.
void AsynchronousTrainer::Impl::fit_users_for_sgd(std::span<const RowRange> users) {
  TableSide& mine = sides_[index(Side::kUsers)];
  const auto& of_items = sides_[index(Side::kItems)].transit.state;
  const double growth = std::accumulate(of_items.begin(), of_items.end(), -static_cast<double>(of_items.size()));
  const double of_entry = growth / static_cast<double>(data_.entries());
  for (const RowRange rows : users) {
    for (RowIndex r = rows.begin; r < rows.end; ++r) {
      mine.transit.state[r] = static_cast<float>(1.0 + of_entry * static_cast<double>(mine.counts[r]));
      if (!options_.nonnegative) continue;
      for (float& factor : mine.transit.factors.row(r)) factor = std::max(factor, 0.0F);
    }
  }
}

}  // namespace concerto
