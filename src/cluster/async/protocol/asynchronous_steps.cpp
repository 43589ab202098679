// Chooses the next step of an asynchronous node, and decides when the consistency level allows it to begin.
#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <utility>

#include "cluster/async/protocol/asynchronous.hpp"
#include "cluster/planted/level_change_bugs.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// Returns the number of blocks up to the next boundary, if `all` blocks are divided evenly into `steps` parts and
/// `done` blocks are finished.
std::size_t blocks_to_step_end(std::size_t all, std::size_t done, std::size_t steps) {
  const std::size_t cut = ((done + 1) * steps + all - 1) / all;
  return all * cut / steps - done;
}

/// Returns `level`, or the staleness bound of a hot block if that is tighter.
TableLevel apply_hot_block_bound(const ReplicatedBlock& block, const TableLevel& level) {
  if (!block.max_lag || level.level == Level::kStrong) return level;
  return {Level::kBounded, level.level == Level::kBounded ? std::min(level.max_lag, *block.max_lag) : *block.max_lag};
}

}  // namespace

// ---- Choosing the next step ----

bool AsynchronousNode::is_mine_to_do(BlockId block) const noexcept {
  return options_.is_adding ? blocks_[block].has_many_writers : replicator_.owns(block);
}

SweepClock AsynchronousNode::due(BlockId block) const noexcept {
  if (options_.has_deadlines) return due_by_deadline(block);
  const SweepClock done = options_.is_adding ? replicator_.written(block) : replicator_.clock(block);
  // A block with its own staleness bound (a hot block) never skips sweeps, because steps still wait for it.
  return blocks_[block].max_lag ? done + 1 : history_.next(done);
}

std::optional<BlockStep> AsynchronousNode::next_step() const {
  const auto count = static_cast<BlockId>(blocks_.size());
  std::uint64_t lowest = std::numeric_limits<std::uint64_t>::max();
  std::uint64_t lowest_of_users = lowest;
  std::array<std::size_t, 2> mine{};
  BlockStep step;
  for (BlockId i = 0; i < count; ++i) {
    const BlockId b = (first_ + i) % count;
    if (!is_mine_to_do(b)) continue;
    const Side table = blocks_[b].table;
    ++mine[static_cast<std::size_t>(table)];
    const std::uint64_t order = half_sweep_of(turn(b), table);
    if (table == Side::kUsers) lowest_of_users = std::min(lowest_of_users, order);
    if (order < lowest) step.blocks.clear();
    lowest = std::min(lowest, order);
    if (order == lowest) step.blocks.push_back(b);
  }
  if (step.blocks.empty()) return std::nullopt;
  const std::size_t left = step.blocks.size();

  // Hot blocks go first, except with SGD, where all workers would then write to them at once.
  const auto is_cold = [&](BlockId b) { return !blocks_[b].is_hot; };
  if (!options_.is_adding && !std::ranges::all_of(step.blocks, is_cold)) std::erase_if(step.blocks, is_cold);
  step.table = blocks_[step.blocks.front()].table;
  step.clock = due(step.blocks.front());
  std::erase_if(step.blocks, [&](BlockId b) { return due(b) != step.clock; });
  if (options_.has_deadlines) put_late_blocks_first(step.blocks);

  const auto side = static_cast<std::size_t>(step.table);
  const std::uint32_t steps = history_.at(step.clock).setting.steps[side];
  const std::size_t most =
      steps == 0 ? options_.blocks_per_step : blocks_to_step_end(mine[side], mine[side] - left, steps);
  if (overruns_ < kOverrunsOfStarvation) step.blocks.resize(std::min(most, step.blocks.size()));
  if (takes_turns(permission(step, step.blocks.front()).level))
    step.blocks.resize(replicator_.turn_length(step.blocks));
  step.ends_half_sweep = step.blocks.size() == left;
  step.ends_sweep = step.ends_half_sweep && lowest_of_users != lowest + 1;
  return step;
}

/// Returns a step for a hot block of this worker that is due before `step`, if there is one. At level eventual, blocks
/// that have changed owners are no longer processed in clock order. Without this check, a step could wait for a hot
/// block that this same worker has scheduled for later.
std::optional<BlockStep> AsynchronousNode::hot_step_before(const BlockStep& step) const {
  std::optional<BlockStep> earliest;
  std::uint64_t lowest = half_sweep_of(step.clock, step.table);
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (!blocks_[b].max_lag || !is_mine_to_do(b) || half_sweep_of(due(b), blocks_[b].table) >= lowest) continue;
    earliest = BlockStep{blocks_[b].table, due(b), {b}};
    lowest = half_sweep_of(due(b), blocks_[b].table);
  }
  return earliest;
}

// ---- What a step may read ----

Side AsynchronousNode::reads(const BlockStep& step) const noexcept {
  return options_.is_adding ? Side::kItems : other_side(step.table);
}

SweepClock AsynchronousNode::need(const BlockStep& step) const noexcept {
  const bool reads_this_sweep = !options_.is_adding && step.table == Side::kUsers;
  return reads_this_sweep ? step.clock : step.clock - 1;
}

TableLevel AsynchronousNode::level(const BlockStep& step) const noexcept {
  return level_of_reads(history_.at(step.clock).setting, reads(step));
}

TableLevel AsynchronousNode::level(const BlockStep& step, BlockId block) const noexcept {
  return apply_hot_block_bound(blocks_[block], level(step));
}

TableLevel AsynchronousNode::permission(const BlockStep& step, BlockId block) const noexcept {
  // If the sweep that this step depends on ran at level strong, keep that level, because the rows that such a sweep
  // reads must not change until it is complete.
  const TableLevel before = level_of_reads(history_.at(need(step)).setting, reads(step));
  if (before.level == Level::kStrong && !planted(LevelChangeBug::kLeaveStrongAtOnce)) return before;
  // Hold back an SGD worker that has joined and owns no users. Its sweeps take no time, and would end the run
  // prematurely.
  if (is_idle_writer_ && level(step).level == Level::kEventual && replicator_.written(block) == need(step)) {
    return {Level::kBounded, 0};
  }
  return with_closing_bound(step, level(step, block));
}

bool AsynchronousNode::takes_turns(Level level) const noexcept {
  return options_.is_adding && options_.replicator.has_turns && (options_.is_leased || level == Level::kStrong);
}

bool AsynchronousNode::is_lock_step(SweepClock sweep) const noexcept {
  const Level level = level_of_reads(history_.at(sweep).setting, Side::kItems).level;
  return options_.has_deadlines || level == Level::kStrong || takes_turns(level);
}

bool AsynchronousNode::is_ready(const BlockStep& step, BlockId block) const {
  if (blocks_[block].is_hot && planted(LevelChangeBug::kHotAsAnyBlock) && level(step).level == Level::kEventual)
    return true;
  const TableLevel allowed = permission(step, block);
  return takes_turns(allowed.level) ? replicator_.has_turn(block) : replicator_.may_read(block, need(step), allowed);
}

/// Returns the first block that the step must wait for. An SGD step reads its own blocks. An alternating step reads all
/// blocks of the other matrix, and the search among them starts at `from`.
std::optional<BlockId> AsynchronousNode::first_lagging(const BlockStep& step, BlockId from) const {
  if (options_.is_adding) {
    const auto lagging = std::ranges::find_if_not(step.blocks, [&](BlockId b) { return is_ready(step, b); });
    return lagging == step.blocks.end() ? std::nullopt : std::optional(*lagging);
  }
  for (BlockId b = from; b < blocks_.size(); ++b) {
    if (blocks_[b].table != step.table && blocks_[b].is_read_by_all && !is_ready(step, b)) return b;
  }
  return std::nullopt;
}

// ---- Starting a step ----

void AsynchronousNode::allow_steps(bool are_allowed, AsynchronousEffects& out) {
  are_steps_allowed_ = are_allowed;
  go_on(out);
}

void AsynchronousNode::begin_if_allowed(AsynchronousEffects& out) {
  // Most events do not affect a waiting step, so the search for a lagging block resumes where it stopped.
  if (waits_for_ && options_.is_adding && due(*waits_for_) != waiting_.clock) waits_for_.reset();
  if (waits_for_ && !options_.has_deadlines && waits_since_ == replicator_.ownership_changes()) {
    if (!is_ready(waiting_, *waits_for_)) return;
    waits_for_ = first_lagging(waiting_, *waits_for_);
    if (waits_for_) return;
  }
  waits_for_.reset();
  align_turns();
  auto step = next_step();
  if (!step) return;
  // Lock-step training (level strong, deadlines or turns) stops after the last sweep, like a serial run. Otherwise the
  // workers continue until together they have done enough.
  if (is_lock_step(step->clock) && step->clock > last_sweep()) return;
  if (options_.has_deadlines && half_sweep_of(step->clock, step->table) > position_.half_sweep) {
    waits_for_ = open_.first_late;
    waiting_ = *std::move(step);
    return;
  }
  waits_for_ = first_lagging(*step, 0);
  const auto hot = waits_for_ ? hot_step_before(*step) : std::nullopt;
  if (hot) {
    step = hot;
    waits_for_ = first_lagging(*step, 0);
  }
  is_held_up_ = !waits_for_ && hold_ && step->clock >= *hold_;
  if (waits_for_) {
    waiting_ = *std::move(step);
    waits_since_ = replicator_.ownership_changes();
  } else if (!is_held_up_) {
    if (!hot) {
      sweep_ = turn(step->blocks.front());
      round_ = std::max(round_, sweep_);
    }
    begin(*std::move(step), out);
  }
}

void AsynchronousNode::begin(BlockStep step, AsynchronousEffects& out) {
  begun_ = std::max(begun_, step.clock);
  step.skipped = step.clock - epoch_of(step.clock);
  step.has_deadline = options_.has_deadlines;
  step.is_last = options_.has_deadlines && step.clock == last_sweep();
  const std::uint32_t half_sweep = half_sweep_of(step.clock, step.table);
  if (!step.is_last) begun_before_last_ = std::max(begun_before_last_, half_sweep);
  if (half_sweep == position_.half_sweep && !open_.began) open_.began = seconds_;
  if (options_.is_adding) {
    const auto read = takes_turns(level(step).level) ? &Replicator::reads_in_turn : &Replicator::reads;
    for (const BlockId b : step.blocks) (replicator_.*read)(b);
    for (BlockId b = 0; b < blocks_.size(); ++b) {
      if (!blocks_[b].has_many_writers && replicator_.owns(b)) replicator_.works_on(b);
    }
  } else {
    for (const BlockId b : step.blocks) replicator_.works_on(b);
  }
  running_ = step;
  out.step = std::move(step);
}

}  // namespace concerto
