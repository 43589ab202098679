// The events of an asynchronous node, and the end of a run.
#include "cluster/async/protocol/asynchronous.hpp"

#include <algorithm>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"
#include "cluster/async/protocol/deadline_bugs.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// Digests that a tick asks for.
constexpr std::uint32_t kComparedATick = 4;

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
      counted_clocks_(blocks.size()),
      updated_in_(blocks.size()),
      counted_in_(blocks.size()),
      history_({options_.levels, options_.steps}),
      judge_(options_.replicator.self, options_.replicator.ranks, options_.judge, now) {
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
  heard_at_ = seconds_;
  const bool is_sound = replicator_.received(peer, message, frontier, out.replica);
  go_on(out);
  return is_sound;
}

void AsynchronousNode::received(Rank peer, const RunMessage& message, AsynchronousEffects& out) {
  Standing& standing = standings_[peer];
  if (options_.has_deadlines) {
    standing.closing = std::max(standing.closing, message.position.closing);
    follow_position(message.position, out);
    if (message.record != record_.epoch) go_on(out);
  }
  if (message.record != record_.epoch) return;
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
  CONCERTO_CHECK(replicator_.has_lease(), "results wait for the lease");
  const BlockStep step = *std::exchange(running_, std::nullopt);
  if (options_.has_deadlines) count_overrun(step);
  const SweepClock written_before = options_.is_adding ? written_to_all() : 0;
  for (const BlockId b : step.blocks) {
    if (blocks_[b].has_many_writers) {
      // While it worked, this rank may have learnt that an earlier life had done so much and more, or that what it had
      // done before is lost; then this is not what comes next.
      if (replicator_.written(b) + 1 == step.clock || due(b) == step.clock)
        replicator_.wrote(b, step.clock, out.replica);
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

void AsynchronousNode::tick(AsynchronousEffects& out) {
  replicator_.compare_digests(kComparedATick, out.replica);
  go_on(out);
}

void AsynchronousNode::end_training(AsynchronousEffects& out) {
  if (!judge_.has_met_all()) return judge_.stopped("stopped before all workers were connected; nothing was saved");
  is_asked_to_end_ = true;
  if (phase_ != RunPhase::kTraining || record_.epoch == 0) return;
  report(out);
  go_on(out);
}

void AsynchronousNode::watch(Tick now, AsynchronousEffects& out) {
  if (is_over_) return;
  out.failure = judge_.verdict(now);
  is_over_ = out.failure.has_value();
}

void AsynchronousNode::go_on(AsynchronousEffects& out) {
  follow_change(out);
  if (options_.has_deadlines && replicator_.is_member() && phase_ == RunPhase::kTraining) end_half_sweep_if_due(out);
  end_if_due(out);
  if (phase_ != RunPhase::kTraining) replicator_.put_deferred(out.replica);
  if (running_ || phase_ != RunPhase::kTraining || !replicator_.is_member() || !judge_.has_met_all()) return;
  // A step that adds goes over all own users.
  if (is_paused_ || is_leaving() || !has_all_to_read_ || (options_.is_adding && !in_place_at_)) return;
  if (are_steps_allowed_ && replicator_.has_lease()) begin_if_allowed(out);
}

SweepClock AsynchronousNode::written_to_all() const noexcept {
  SweepClock complete = std::numeric_limits<SweepClock>::max();
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (blocks_[b].has_many_writers) complete = std::min(complete, replicator_.written(b));
  }
  return complete;
}

/// A sweep is complete. Their clocks count those that they have been in, with whichever owner, and skip as others do.
void AsynchronousNode::publish_own_users(AsynchronousEffects& out) {
  const SweepClock complete = written_to_all();
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (!replicator_.is_at_work(b)) continue;
    const SweepClock before = replicator_.clock(b);
    replicator_.published(b, std::clamp(complete, before + 1, history_.next(before)), Level::kEventual, out.replica);
  }
}

// ---- the end ----

Rank AsynchronousNode::coordinator() const noexcept {
  const auto first = std::ranges::find_if(record_.members, [](Incarnation i) { return i != 0; });
  return first == record_.members.end() ? kNoRank : static_cast<Rank>(first - record_.members.begin());
}

/// Enough in the mean; and nothing is left as it was drawn, however slow the rank that is to work on it.
bool AsynchronousNode::has_trained_enough() const noexcept {
  // Strong ends with a sweep that every block has had.
  const bool ends_strong = is_lock_step(last_sweep());
  const SweepClock least = ends_strong ? last_sweep() : 1;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if ((!options_.is_adding || blocks_[b].has_many_writers) && replicator_.clock(b) < least) return false;
  }
  return ends_strong ? do_all_know_last_sweep() : progress() >= options_.epochs;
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
  if (!planted(DeadlineBug::kForgetsPosition)) announce_position(peer, out);
  if (record_.epoch == 0) return;
  if (is_coordinator() || is_leaving()) direct(peer, out);
  if (peer == coordinator() || record_.is_leaving(peer)) report(out);
}

void AsynchronousNode::report(AsynchronousEffects& out) {
  Standing& mine = standings_[options_.replicator.self];
  mine.completed = reported_;
  const RunMessage message{
      false, record_.epoch, phase_, reported_, is_asked_to_end_, mine.is_backed_up, mine.has_caught_up, position_};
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
      out.sends.push_back({r, {true, record_.epoch, phase_, reported_, was_stopped_, false, false, position_}});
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
      return "waiting for the other workers to finish";
  }
  if (is_leaving()) return "handing over its blocks";
  if (record_.epoch > 1 && !in_place_at_) return "taking over blocks";
  const auto step = running_ ? running_ : next_step();
  if (!step) return "training (no blocks assigned)";
  return fmt::format("training ({}, sweep {})", step->table == Side::kItems ? "items" : "users", step->clock);
}

std::string AsynchronousNode::describe() const {
  std::string text = fmt::format("rank {}: {}", options_.replicator.self, place());
  if (!waits_for_ || running_ || phase_ != RunPhase::kTraining) return text;
  const BlockId block = *waits_for_;
  const TableLevel allowed = permission(waiting_, block);
  if (takes_turns(allowed.level)) {
    return text +
           fmt::format("; waiting for block {}, which rank {} writes next", block, replicator_.next_writer(block));
  }
  const SweepClock needs = lag_of(need(waiting_), allowed.level == Level::kBounded ? allowed.max_lag : 0);
  const SweepClock clock = replicator_.clock(block);
  return text + fmt::format("; waiting for block {} of rank {} (at sweep {}, needs {})", block,
                            replicator_.owner(block), clock,
                            clock < needs ? std::to_string(needs) : "a second replica");
}

}  // namespace concerto
