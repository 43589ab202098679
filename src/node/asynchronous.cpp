// Work by clocks, permission by level, and the end of a run.
#include "concerto/node/asynchronous.hpp"

#include <algorithm>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/check.hpp"

#include "planted_node.hpp"

namespace concerto {
namespace {

/// Digests that a tick asks for.
constexpr std::uint32_t kComparedATick = 4;
constexpr SweepClock kNoClock = std::numeric_limits<SweepClock>::max();

}  // namespace

AsynchronousNode::AsynchronousNode(AsynchronousOptions options, std::span<const ReplicatedBlock> blocks, Tick now)
    : options_(std::move(options)),
      blocks_(blocks.begin(), blocks.end()),
      replicator_(options_.replicator, blocks),
      refused_(options_.replicator.ranks),
      connected_(options_.replicator.ranks),
      record_{0, std::vector<Incarnation>(options_.replicator.ranks), {}},
      standings_(options_.replicator.ranks),
      shifts_(blocks.size()),
      judge_(options_.replicator.self, options_.replicator.ranks, options_.judge, now) {
  levels_.push_back({0, options_.levels});
  CONCERTO_CHECK(options_.weights.size() == blocks.size(), "a weight for each block");
  CONCERTO_CHECK(options_.blocks_per_step > 0, "a step has a block");
  for (BlockId b = 0; b < blocks.size(); ++b) {
    if (!options_.is_adding || blocks_[b].has_many_writers) total_weight_ += options_.weights[b];
  }
}

// ---- events ----

void AsynchronousNode::connected(Rank peer, Incarnation incarnation, AsynchronousEffects& out) {
  replicator_.connected(peer, incarnation, out.replica);
  connected_[peer] = incarnation;
  refused_.forget(peer);
  judge_.connected(peer);
  tell(peer, out);
  go_on(out);
}

void AsynchronousNode::disconnected(Rank peer) {
  replicator_.disconnected(peer);
  connected_[peer] = 0;
  refused_.forget(peer);
}

void AsynchronousNode::room(Rank peer, AsynchronousEffects& out) {
  if (connected_[peer] == 0 || !refused_.is_full(peer)) return;
  if (!refused_.resume(peer, replicator_, out.replica)) {
    replicator_.disconnected(peer);
    replicator_.connected(peer, connected_[peer], out.replica);
  }
  tell(peer, out);
}

bool AsynchronousNode::received(Rank peer, const ReplicaMessage& message, std::span<const FrontierEntry> frontier,
                                AsynchronousEffects& out) {
  // A state of another term may have less in it than the one before. Then clocks fall, and something else is next.
  const bool has_state = message.kind == ReplicaMessageKind::kPut || message.kind == ReplicaMessageKind::kState;
  if (has_state && message.block < blocks_.size() && message.version.term != replicator_.version(message.block).term) {
    waits_for_.reset();
  }
  ++progress_;
  judge_.exchanged(peer);
  const bool is_sound = replicator_.received(peer, message, frontier, out.replica);
  go_on(out);
  return is_sound;
}

void AsynchronousNode::received(Rank peer, const RunMessage& message, AsynchronousEffects& out) {
  if (message.record != record_.epoch) return;
  Standing& standing = standings_[peer];
  standing.is_backed_up |= message.is_backed_up;
  standing.has_caught_up |= message.has_caught_up;
  is_asked_to_end_ |= message.asks_for_end;  // the request outlives the rank that got it
  if (message.is_directive) {
    if (peer == coordinator() && message.phase > phase_) {
      was_stopped_ = message.asks_for_end;
      enter(message.phase, out);
    }
    report(out);
  } else if (is_coordinator()) {
    standing.completed = std::max(standing.completed, message.complete);  // a late report says less
    if (message.phase < phase_) direct(peer, out);
  }
  go_on(out);
}

void AsynchronousNode::step_finished(AsynchronousEffects& out) {
  CONCERTO_CHECK(running_.has_value(), "a step finished that was not begun");
  const BlockStep step = *std::exchange(running_, std::nullopt);
  ++progress_;
  const SweepClock written_before = options_.is_adding ? written_to_all() : 0;
  for (const BlockId b : step.blocks) {
    if (blocks_[b].has_many_writers) {
      // While it worked, this rank may have learnt that an earlier life had done so much and more, or that what it had
      // done before is lost; then this is not what comes next.
      if (replicator_.written(b) + 1 == step.clock) replicator_.wrote(b, step.clock, out.replica);
    } else if (replicator_.is_at_work(b)) {
      replicator_.published(b, step.clock, level(step).level, out.replica);
    }
  }
  if (options_.is_adding && written_to_all() > written_before) publish_own_users(out);
  go_on(out);
}

void AsynchronousNode::digest_compared(Rank peer, BlockId block, const Version& version, bool is_equal,
                                       AsynchronousEffects& out) {
  replicator_.digest_compared(peer, block, version, is_equal, out.replica);
}

void AsynchronousNode::stored(BlockId block, const Version& version, AsynchronousEffects& out) {
  replicator_.stored(block, version, out.replica);
  go_on(out);
}

void AsynchronousNode::disk_failed(AsynchronousEffects& out) {
  replicator_.disk_failed(out.replica);
  go_on(out);
}

void AsynchronousNode::tick(AsynchronousEffects& out) {
  replicator_.compare_digests(kComparedATick, out.replica);
  go_on(out);
}

void AsynchronousNode::end_training(AsynchronousEffects& out) {
  if (!judge_.has_met_all()) return judge_.stopped("stopped before all ranks were connected; nothing is kept");
  is_asked_to_end_ = true;
  judge_.hurry();
  if (phase_ != RunPhase::kTraining || record_.epoch == 0) return;
  report(out);
  go_on(out);
}

Heartbeat AsynchronousNode::heartbeat() const noexcept {
  return {options_.replicator.incarnation, sweep_, 0, progress_, is_working()};
}

void AsynchronousNode::watch(Tick now, AsynchronousEffects& out) {
  if (is_over_) return;
  is_over_ = judge_.watch(
      now, heartbeat(), [this] { return place(); }, out.run);
}

void AsynchronousNode::meeting_failed(const Failure& failure, const std::vector<Rank>& suspects, Tick now,
                                      AsynchronousEffects& out) {
  judge_.collective_failed(failure, suspects, place(), now, out.run);
}

void AsynchronousNode::met_at_end(AsynchronousEffects& out) {
  if (std::exchange(is_over_, true)) return;
  out.run.emplace_back(FinishRun{begun_});
}

SweepClock AsynchronousNode::hold_before(SweepClock clock) {
  SweepClock begun = begun_;
  for (BlockId b = 0; b < blocks_.size(); ++b) begun = std::max(begun, replicator_.clock(b));
  if (begun < clock) hold_ = clock;
  return begun;
}

void AsynchronousNode::change_level(Side table, const TableLevel& level, SweepClock clock, AsynchronousEffects& out) {
  Levels changed = levels_.back();
  changed.first = std::max(clock, changed.first);
  changed.tables[static_cast<std::size_t>(table)] = level;
  levels_.push_back(changed);
  release(out);
}

void AsynchronousNode::release(AsynchronousEffects& out) {
  hold_.reset();
  go_on(out);
}

// ---- what is next ----

Side AsynchronousNode::reads(const BlockStep& step) const noexcept {
  if (options_.is_adding) return Side::kItems;
  return step.table == Side::kItems ? Side::kUsers : Side::kItems;
}

SweepClock AsynchronousNode::need(const BlockStep& step) const noexcept {
  const bool reads_this_sweep = !options_.is_adding && step.table == Side::kUsers;
  return reads_this_sweep ? step.clock : step.clock - 1;
}

TableLevel AsynchronousNode::level_in(const Levels& levels, Side table) noexcept {
  const bool is_strong = levels.tables[0].level == Level::kStrong || levels.tables[1].level == Level::kStrong;
  return is_strong ? TableLevel{Level::kStrong, 0} : levels.tables[static_cast<std::size_t>(table)];
}

TableLevel AsynchronousNode::level(const BlockStep& step) const noexcept {
  std::size_t last = levels_.size() - 1;
  while (levels_[last].first > step.clock) --last;
  return level_in(levels_[last], reads(step));
}

TableLevel AsynchronousNode::permission(const BlockStep& step) const noexcept {
  // Its sweeps take no time, and would end the run.
  if (is_idle_writer_ && level(step).level == Level::kEventual) return {Level::kBounded, 0};
  TableLevel strictest = level(step);
  for (std::size_t i = 1; i < levels_.size(); ++i) {
    if (levels_[i].first != step.clock) continue;
    const TableLevel before = level_in(levels_[i - 1], reads(step));
    const bool is_stricter =
        before.level < strictest.level || (before.level == strictest.level && before.max_lag < strictest.max_lag);
    if (is_stricter) strictest = before;
  }
  return strictest;
}

bool AsynchronousNode::is_mine_to_do(BlockId block) const noexcept {
  return options_.is_adding ? blocks_[block].has_many_writers : replicator_.owns(block);
}

SweepClock AsynchronousNode::due(BlockId block) const noexcept {
  return (options_.is_adding ? replicator_.written(block) : replicator_.clock(block)) + 1;
}

std::optional<BlockStep> AsynchronousNode::next_step() const {
  const auto count = static_cast<BlockId>(blocks_.size());
  std::uint64_t lowest = std::numeric_limits<std::uint64_t>::max();
  BlockStep step;
  for (BlockId i = 0; i < count; ++i) {
    const BlockId b = (first_ + i) % count;
    if (!is_mine_to_do(b)) continue;
    // Items before users.
    const std::uint64_t order = std::uint64_t{turn(b)} * 2 + (blocks_[b].table == Side::kUsers ? 1 : 0);
    if (order < lowest) {
      lowest = order;
      step.blocks.clear();
      step.table = blocks_[b].table;
      step.clock = due(b);
    }
    if (order == lowest && due(b) == step.clock && step.blocks.size() < options_.blocks_per_step)
      step.blocks.push_back(b);
  }
  if (step.blocks.empty()) return std::nullopt;
  return step;
}

void AsynchronousNode::go_on(AsynchronousEffects& out) {
  follow_change(out);
  end_if_due(out);
  if (running_ || phase_ != RunPhase::kTraining || !replicator_.is_member() || !judge_.has_met_all()) return;
  // A step that adds goes over all own users.
  if (is_paused_ || is_leaving() || !has_all_to_read_ || (options_.is_adding && !in_place_at_)) return;
  const bool owns_the_same = waits_since_ == replicator_.ownership_changes();
  if (waits_for_ && owns_the_same && replicator_.clock(*waits_for_) == waits_at_) return;
  waits_for_.reset();
  auto step = next_step();
  if (!step || (hold_ && step->clock >= *hold_)) return;
  // Strong is the serial run to its last sweep; the others go on until all together have done enough.
  if (level(*step).level == Level::kStrong && step->clock > options_.epochs) return;
  if (const auto waits = first_lagging(*step)) {
    waits_for_ = waits;
    // Strong waits for more than clocks: it is asked at every event.
    waits_at_ = permission(*step).level == Level::kStrong ? kNoClock : replicator_.clock(*waits);
    waits_since_ = replicator_.ownership_changes();
    return;
  }
  begin(*std::move(step), out);
}

void AsynchronousNode::begin(BlockStep step, AsynchronousEffects& out) {
  begun_ = std::max(begun_, step.clock);
  sweep_ = turn(step.blocks.front());
  if (options_.is_adding) {
    for (const BlockId b : step.blocks) replicator_.reads(b);
    for (BlockId b = 0; b < blocks_.size(); ++b) {
      if (!blocks_[b].has_many_writers && replicator_.owns(b)) replicator_.works_on(b);
    }
  } else {
    for (const BlockId b : step.blocks) replicator_.works_on(b);
  }
  running_ = step;
  out.step = std::move(step);
}

/// A step that adds reads its own blocks; one that alternates, all of the other table.
std::optional<BlockId> AsynchronousNode::first_lagging(const BlockStep& step) const {
  const TableLevel allowed = permission(step);
  if (!options_.is_adding) return replicator_.first_lagging(reads(step), need(step), allowed);
  const auto lagging =
      std::ranges::find_if_not(step.blocks, [&](BlockId b) { return replicator_.may_read(b, need(step), allowed); });
  return lagging == step.blocks.end() ? std::nullopt : std::optional(*lagging);
}

SweepClock AsynchronousNode::written_to_all() const noexcept {
  SweepClock complete = std::numeric_limits<SweepClock>::max();
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (blocks_[b].has_many_writers) complete = std::min(complete, replicator_.written(b));
  }
  return complete;
}

/// A sweep is complete. Their clocks count those that they have been in, with whichever owner.
void AsynchronousNode::publish_own_users(AsynchronousEffects& out) {
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (replicator_.is_at_work(b)) replicator_.published(b, replicator_.clock(b) + 1, Level::kEventual, out.replica);
  }
}

// ---- the end ----

Rank AsynchronousNode::coordinator() const noexcept {
  const auto first = std::ranges::find_if(record_.members, [](Incarnation i) { return i != 0; });
  return first == record_.members.end() ? kNoRank : static_cast<Rank>(first - record_.members.begin());
}

/// Enough in the mean; and nothing is left as it was drawn, however slow the rank that is to work on it.
bool AsynchronousNode::has_trained_enough() const noexcept {
  std::uint64_t done = 0;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (options_.is_adding && !blocks_[b].has_many_writers) continue;
    if (replicator_.clock(b) == 0) return false;
    if (!options_.is_adding) {
      done += options_.weights[b] * replicator_.clock(b);
      continue;
    }
    // Of many writers: the mean of theirs.
    std::uint64_t sum = 0;
    std::uint64_t writers = 0;
    for (Rank w = 0; w < record_.members.size(); ++w) {
      if (!replicator_.is_writer(b, w)) continue;
      sum += replicator_.frontier(b)[w].clock;
      ++writers;
    }
    done += options_.weights[b] * sum / std::max<std::uint64_t>(writers, 1);
  }
  return done >= total_weight_ * options_.epochs;
}

/// Whether all that `phase` asks of this rank is done.
bool AsynchronousNode::has_completed(RunPhase phase) const noexcept {
  switch (phase) {
    case RunPhase::kTraining:
      return true;
    case RunPhase::kDraining:
      return !running_ && in_place_at_.has_value() && replicator_.is_drained() &&
             (judge_.has_met_all() || planted(NodeBug::kEndUnconnected));
    case RunPhase::kSettling:
      return replicator_.is_settled();
    case RunPhase::kFinished:
      return false;
  }
  return false;
}

void AsynchronousNode::end_if_due(AsynchronousEffects& out) {
  if (!replicator_.is_member() || phase_ == RunPhase::kFinished) return;
  if (phase_ == RunPhase::kTraining) {
    if (!is_coordinator()) return;
    const auto has_caught_up = [&](const Standing& member) { return member.has_caught_up || record_.epoch == 1; };
    was_stopped_ = is_asked_to_end_;
    if (was_stopped_ || (!running_ && is_of_all(has_caught_up) && has_trained_enough()))
      enter(RunPhase::kDraining, out);
    return;
  }
  if (reported_ < phase_ && has_completed(phase_)) {
    reported_ = phase_;
    report(out);
  }
  if (!is_coordinator()) return;
  const bool is_complete = is_of_all([&](const Standing& member) { return member.completed >= phase_; });
  if (is_complete) enter(phase_ == RunPhase::kDraining ? RunPhase::kSettling : RunPhase::kFinished, out);
}

void AsynchronousNode::tell(Rank peer, AsynchronousEffects& out) {
  if (record_.epoch == 0) return;
  if (is_coordinator() || is_leaving()) direct(peer, out);
  if (peer == coordinator() || record_.is_leaving(peer)) report(out);
}

void AsynchronousNode::report(AsynchronousEffects& out) {
  Standing& mine = standings_[options_.replicator.self];
  mine.completed = reported_;
  const RunMessage message{
      false, record_.epoch, phase_, reported_, is_asked_to_end_, mine.is_backed_up, mine.has_caught_up};
  if (!is_coordinator()) out.sends.push_back({coordinator(), message});
  for (const Rank leaver : record_.leaving) {
    if (leaver != options_.replicator.self && leaver != coordinator()) out.sends.push_back({leaver, message});
  }
}

void AsynchronousNode::direct(Rank whom, AsynchronousEffects& out) {
  if (phase_ == RunPhase::kTraining && record_.epoch == 1) return;
  for (Rank r = 0; r < record_.members.size(); ++r) {
    const bool is_meant = whom == kNoRank || whom == r;
    if (record_.members[r] != 0 && r != options_.replicator.self && is_meant) {
      out.sends.push_back({r, {true, record_.epoch, phase_, reported_, was_stopped_}});
    }
  }
}

void AsynchronousNode::enter(RunPhase phase, AsynchronousEffects& out) {
  phase_ = phase;
  if (is_coordinator()) direct(kNoRank, out);
  if (phase == RunPhase::kFinished) {
    reported_ = phase;
    out.is_finished = true;
  } else {
    end_if_due(out);
  }
}

// ---- in words ----

std::string AsynchronousNode::place() const {
  if (!judge_.has_met_all()) return "connecting";
  switch (phase_) {
    case RunPhase::kTraining:
      break;
    case RunPhase::kDraining:
      return "draining";
    case RunPhase::kSettling:
      return "settling";
    case RunPhase::kFinished:
      return "meeting the others";
  }
  if (is_leaving()) return "handing over";
  if (record_.epoch > 1 && !in_place_at_) return "taking over";
  const auto step = running_ ? running_ : next_step();
  if (!step) return "training, no blocks";
  return fmt::format("training, {}, sweep {}", step->table == Side::kItems ? "items" : "users", step->clock);
}

std::string AsynchronousNode::describe() const {
  std::string text = fmt::format("rank {}: {}", options_.replicator.self, place());
  if (!waits_for_ || running_ || phase_ != RunPhase::kTraining) return text;
  const BlockId block = *waits_for_;
  const auto step = next_step();
  if (!step) return text;
  const TableLevel allowed = permission(*step);
  const SweepClock needs =
      need(*step) - (allowed.level == Level::kBounded ? std::min(allowed.max_lag, need(*step)) : 0);
  const SweepClock clock = replicator_.clock(block);
  return text + fmt::format("; waits for block {} of rank {} (at sweep {}, needs {})", block, replicator_.owner(block),
                            clock, clock < needs ? std::to_string(needs) : "a second copy");
}

}  // namespace concerto
