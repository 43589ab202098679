// How an asynchronous node handles a membership change, from reading the new membership record until every block has
// reached its new owner.
#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "cluster/async/protocol/asynchronous.hpp"

namespace concerto {

void AsynchronousNode::membership(const Membership& record, AsynchronousEffects& out) {
  if (record.epoch <= record_.epoch) return;
  replicator_.membership(record, out.replica);
  if (!replicator_.is_member()) return;
  record_ = record;
  std::ranges::fill(standings_, Standing{});
  phase_ = reported_ = RunPhase::kTraining;
  waits_for_.reset();
  in_place_at_.reset();
  has_all_to_read_ = false;
  choose_first_block();

  const ReplicatorOptions& own = options_.replicator;
  for (Rank r = 0; r < own.founders.size(); ++r) {
    // The first step waits only for connections to initial workers that are still members.
    if (!record.has(r) || record.members[r] != own.founders[r]) judge_.connected(r);
  }
  is_idle_writer_ = options_.is_adding && !own.founders.empty() && own.founders[own.self] != own.incarnation;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (!blocks_[b].has_many_writers && record.places[b].owner == own.self) is_idle_writer_ = false;
  }
  // Workers ignore messages about a membership record that they have not read yet. Every worker therefore resends its
  // state when it reads a record.
  announce_position(kNoRank, out);
  report(out);
  go_on(out);
  if (is_coordinator() || is_leaving()) direct(kNoRank, out);
}

/// SGD workers begin their sweeps at different blocks, so that few of them write to the same block at once.
void AsynchronousNode::choose_first_block() {
  if (options_.is_adding && options_.replicator.has_turns) {
    first_ = replicator_.first_turn();
    return;
  }
  std::vector<BlockId> added_to;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (options_.is_adding && blocks_[b].has_many_writers) added_to.push_back(b);
  }
  std::size_t before = 0;
  std::size_t others = 0;
  for (Rank r = 0; r < record_.members.size(); ++r) {
    if (!record_.has(r) || r == options_.replicator.self) continue;
    ++others;
    if (r < options_.replicator.self) ++before;
  }
  if (!added_to.empty()) first_ = added_to[added_to.size() * before / (others + 1)];
}

void AsynchronousNode::pause(bool is_paused, AsynchronousEffects& out) {
  is_paused_ = is_paused;
  go_on(out);
}

void AsynchronousNode::lease_changed(bool is_valid, AsynchronousEffects& out) {
  replicator_.lease_changed(is_valid, out.replica);
  go_on(out);
}

bool AsynchronousNode::may_leave() const noexcept {
  return is_leaving() && !running_ && is_of_all([](const Standing& member) { return member.is_backed_up; }) &&
         replicator_.is_drained();
}

void AsynchronousNode::follow_change(AsynchronousEffects& out) {
  if (!replicator_.is_member()) return;
  follow_ownership(out);
  if (!in_place_at_) {
    has_all_to_read_ = has_all_to_read_ || holds_what_steps_read();
    if (!running_ && !is_paused_ && replicator_.has_lease()) recover(out);
    if (!has_all_to_read_) return;
    for (BlockId b = 0; b < blocks_.size(); ++b) {
      if (replicator_.is_taking_over(b)) return;
    }
    in_place_at_ = replicator_.ownership_changes();
  }
  if (record_.epoch == 1) return;
  Standing& mine = standings_[options_.replicator.self];
  const bool is_backed_up = !mine.is_backed_up && !record_.leaving.empty() && replicator_.is_backed_up();
  const bool has_caught_up = !mine.has_caught_up && !running_ && are_orphans_trained();
  mine.is_backed_up |= is_backed_up;
  mine.has_caught_up |= has_caught_up;
  if (is_backed_up || has_caught_up) report(out);
}

/// Publishes the current state of the user blocks that this worker was training but no longer owns, even in the middle
/// of a sweep. Does nothing while a step is running.
void AsynchronousNode::follow_ownership(AsynchronousEffects& out) {
  if (running_ || !replicator_.has_lease() || followed_at_ == replicator_.ownership_changes()) return;
  followed_at_ = replicator_.ownership_changes();
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (replicator_.owns(b)) continue;
    shifts_[b] = 0;
    if (replicator_.is_at_work(b)) replicator_.published(b, replicator_.clock(b), Level::kEventual, out.replica);
  }
}

bool AsynchronousNode::is_unbounded() const noexcept {
  if (options_.has_deadlines) return false;
  const auto is_eventual = [&](Side table) { return level_of_reads(setting(), table).level == Level::kEventual; };
  if (!options_.is_adding) return is_eventual(Side::kItems) && is_eventual(Side::kUsers);
  // A hot block's clock is that of its slowest writer, so the block's staleness bound limits how far its writers can
  // drift apart.
  const auto binds_writers = [](const ReplicatedBlock& block) { return block.max_lag && block.has_many_writers; };
  return is_eventual(Side::kItems) && !takes_turns(Level::kEventual) && std::ranges::none_of(blocks_, binds_writers);
}

/// Shifts the schedule of newly acquired blocks, so that they are processed in this worker's current sweep. A block is
/// shifted only once its clock is past the last level change, because workers that still use the previous setting may
/// be waiting for it.
void AsynchronousNode::align_turns() {
  const SweepClock first = history_.last().first;
  if (options_.is_adding || round_ <= first || !is_unbounded()) return;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (!replicator_.owns(b) || due(b) <= first) continue;
    if (turn(b) != round_ && turn(b) != round_ + 1) shifts_[b] = std::int64_t{round_} - due(b);
  }
}

SweepClock AsynchronousNode::turn(BlockId block) const noexcept {
  const SweepClock sweep = due(block);
  return sweep > history_.last().first ? static_cast<SweepClock>(sweep + shifts_[block]) : sweep;
}

bool AsynchronousNode::holds_what_steps_read() const noexcept {
  const bool writes = !is_leaving();
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (blocks_[b].is_read_by_all && !replicator_.holds(b)) return false;
    if (blocks_[b].has_many_writers && writes && !replicator_.is_writer(b, options_.replicator.self)) return false;
  }
  return true;
}

bool AsynchronousNode::are_orphans_trained() const noexcept {
  if (!is_unbounded()) return true;
  std::uint64_t weight = 0;
  std::uint64_t done = 0;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (!record_.places[b].was_orphaned || blocks_[b].has_many_writers || !replicator_.owns(b)) continue;
    weight += options_.weights[b];
    done += options_.weights[b] * epoch_of(replicator_.clock(b));
  }
  // Require only 90 % of the epochs, so that the normal spread between workers does not lengthen the run.
  return done >= weight * (options_.epochs - options_.epochs / 10);
}

/// Starts recovering the blocks that have no copy left. One step covers all such blocks of a matrix, because a
/// checkpoint is read as a whole. It therefore waits until it is known for every block whether a copy exists.
void AsynchronousNode::recover(AsynchronousEffects& out) {
  BlockStep step{.blocks = {}, .is_recovery = true};
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (!replicator_.is_taking_over(b)) continue;
    if (!replicator_.lacks_copy(b)) return;
    if (step.blocks.empty()) step.table = blocks_[b].table;
    if (step.table == blocks_[b].table) step.blocks.push_back(b);
  }
  if (step.blocks.empty()) return;
  if (!blocks_[step.blocks.front()].is_read_by_all) {
    if (!has_all_to_read_) return;
    step.clock = written_to_all();
    step.skipped = step.clock - epoch_of(step.clock);
  }
  for (const BlockId b : std::exchange(step.blocks, {})) {
    // Keep a local copy that is at most one sweep behind, because an up-to-date backup would be no better.
    if (replicator_.holds(b) && lag_of(step.clock, replicator_.clock(b)) <= 1) {
      replicator_.recovered(b, std::nullopt, out.replica);
    } else {
      step.blocks.push_back(b);
    }
  }
  if (step.blocks.empty()) return;
  waits_for_.reset();
  running_ = step;
  out.step = std::move(step);
}

void AsynchronousNode::recovery_finished(std::span<const SweepClock> clocks, AsynchronousEffects& out) {
  const BlockStep step = std::exchange(running_, std::nullopt).value_or(BlockStep{});
  CONCERTO_CHECK(step.is_recovery && clocks.size() == step.blocks.size(), "a recovery finished that was not begun");
  CONCERTO_CHECK(replicator_.has_lease(), "results wait for the lease");
  for (std::size_t i = 0; i < clocks.size(); ++i) {
    if (replicator_.lacks_copy(step.blocks[i])) replicator_.recovered(step.blocks[i], clocks[i], out.replica);
  }
  go_on(out);
}

}  // namespace concerto
