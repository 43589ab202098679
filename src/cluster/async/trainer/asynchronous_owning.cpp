// Loads the interactions of a worker's blocks as ownership changes, and recovers blocks that have no copy left (see
// asynchronous.hpp).
#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include "base/thread_pool.hpp"
#include "cluster/async/trainer/asynchronous_impl.hpp"
#include "cluster/async/trainer/entry_selection.hpp"
#include "train/lost_rows.hpp"

namespace concerto {

void AsynchronousTrainer::Impl::own(std::span<const BlockId> blocks) {
  loaded_.assign(blocks.begin(), blocks.end());
  std::erase_if(loaded_, [&](BlockId b) { return plan_.blocks[b].has_many_writers; });
  std::ranges::sort(loaded_);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    MatrixData& mine = sides_[index(side)];
    std::vector<RowRange> rows = plan_.rows_of(loaded_, side);
    if (rows == mine.loaded) continue;
    grids_.clear();
    mine.ratings.reset();
    mine.entries = select_rows(data_, side, rows, mine.entries.view());
    mine.loaded = std::move(rows);
    if (!uses_sgd()) mine.ratings = backend_.load_ratings(mine.entries.view());
  }
  data_.drop_pages();
}

void AsynchronousTrainer::Impl::load_additional_blocks(std::span<const BlockId> blocks) {
  std::vector<BlockId> all = loaded_;
  for (const BlockId b : blocks) {
    if (!std::ranges::binary_search(loaded_, b)) all.push_back(b);
  }
  if (all.size() > loaded_.size()) own(all);
}

const Buffer* AsynchronousTrainer::Impl::backend_ratings(Side side) {
  MatrixData& mine = sides_[index(side)];
  if (mine.ratings == nullptr) mine.ratings = backend_.load_ratings(mine.entries.view());
  return mine.ratings.get();
}

/// Determines the blocks whose interactions are needed. Blocks that are still being taken over are included, because
/// takeovers finish one at a time and the data should be read only once. SGD excludes them, because it updates every
/// user whose interactions are loaded.
void AsynchronousTrainer::Impl::update_wanted_blocks(const Replicator& replicator) {
  wanted_.clear();
  for (BlockId b = 0; b < plan_.blocks.size(); ++b) {
    const bool is_wanted = uses_sgd() ? replicator.is_at_work(b) : replicator.owns(b) || replicator.is_taking_over(b);
    if (is_wanted && !plan_.blocks[b].has_many_writers) wanted_.push_back(b);
  }
}

void AsynchronousTrainer::Impl::load(const BlockStep& step) {
  // SGD passes over all loaded interactions, so it needs exactly the wanted ones. Other solvers need not reload after
  // giving blocks away.
  if (uses_sgd() ? loaded_ != wanted_ : !std::ranges::includes(loaded_, wanted_)) own(wanted_);
  if (uses_sgd()) get_or_build_grid(step);
}

AsynchronousTrainer::Impl::SgdStepGrid& AsynchronousTrainer::Impl::get_or_build_grid(const BlockStep& step) {
  const auto found = std::ranges::find(grids_, step.blocks, &SgdStepGrid::blocks);
  if (found != grids_.end()) return *found;
  // Drop overlapping grids. Steps cover different blocks after a change of members or of the consistency setting.
  std::erase_if(grids_, [&](const SgdStepGrid& old) {
    return std::ranges::find_first_of(old.blocks, step.blocks) != old.blocks.end();
  });
  SgdStepGrid& grid = grids_.emplace_back();
  grid.blocks = step.blocks;
  ThreadPool one(1);
  grid.by_user = select_columns(sides_[index(Side::kUsers)].entries.view(), plan_.rows_of(step.blocks, Side::kItems));
  grid.by_item = transpose(grid.by_user.view(), one);
  grid.buffer = backend_.load_grid_of_rank(grid.by_user.view(), grid.by_item.view(),
                                           {sides_[index(Side::kUsers)].counts, sides_[index(Side::kItems)].counts},
                                           options_.rank);
  if (backend_.detach_grid(*grid.buffer)) {
    grid.by_user = {};
    grid.by_item = {};
  }
  return grid;
}

Recovery AsynchronousTrainer::Impl::recover(const BlockStep& step, const TrainingState* snapshot) {
  for (const MatrixData& side : sides_) side.states->finish_upload();
  Recovery recovery;
  std::vector<BlockId> rest;
  for (std::size_t i = 0; i < step.blocks.size(); ++i) {
    if (snapshot != nullptr && snapshot->course.epoch + step.skipped >= epochs_before_ + held_clocks_[i]) {
      restore(step.blocks[i], step.table == Side::kUsers ? snapshot->users : snapshot->items);
      recovery.clocks.push_back(snapshot->course.epoch + step.skipped - epochs_before_);
      ++recovery.restored;
    } else {
      rest.push_back(step.blocks[i]);
      recovery.clocks.push_back(step.clock);
    }
  }
  if (!rest.empty() && !plan_.blocks[rest.front()].has_many_writers) recompute(step.table, rest);
  return recovery;
}

void AsynchronousTrainer::Impl::restore(BlockId block, const TableState& from) {
  RowStore& to = states_of(block).store();
  for (const RowRange rows : plan_.pieces(block)) {
    to.factors().copy_rows(from.factors, rows, rows.begin);
    if (uses_sgd()) std::copy_n(&from.rates[rows.begin], rows.size(), &to.rates()[rows.begin]);
  }
}

void AsynchronousTrainer::Impl::recompute(Side side, std::span<const BlockId> blocks) {
  const std::vector<RowRange> rows = plan_.rows_of(blocks, side);
  RowStore& target = states(side).store();
  const LostRowSolver lost(backend_, data_, options_, side, states(other_side(side)).store(),
                           *sides_[index(side)].priors);
  lost.solve(rows, target.factors());
  lost.estimate_rates(rows, target.rates());
}

}  // namespace concerto
