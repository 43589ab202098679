// Keeps all workers in the same half-sweep, and ends it at a deadline. The README of src/cluster/async has the design.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "cluster/async/protocol/asynchronous.hpp"
#include "cluster/async/protocol/deadline_bugs.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// How long late workers get after a quorum (half of the workers) has finished a half-sweep, as a fraction of the time
/// that the quorum has taken.
constexpr double kGrace = 0.15;
constexpr double kStartupGrace = 6.0;
/// The minimum grace period for late workers. Shorter delays mostly come from the operating system's scheduler.
constexpr double kLeastGraceSeconds = 0.005;
/// Peers count as silent, and not just as behind a slow link, if none has answered for the duration of a half-sweep
/// plus this time.
constexpr double kSilentSeconds = 0.3;
constexpr SweepClock kMaxNeglectedSweeps = 6;
constexpr std::uint32_t kLagOfLastItems = 3;

double fractional_epoch(const JobPosition& position) {
  return position.half_sweep / 2.0 - 1.0 - static_cast<double>(position.missed) / JobPosition::kPartsOfEpoch;
}

/// Returns the number of epochs by which a job may advance without an update of a block. The job must not use up its
/// epochs while a worker is very slow. The limit is stricter if the worker is stalled, or has died and is not yet
/// evicted.
double max_epochs_without_update(double epochs, double epochs_done, bool does_owner_deliver) {
  if (!does_owner_deliver) return (epochs - epochs_done) / 30.0;
  return std::max(std::min(epochs / 4.0, 2.0), epochs / 15.0);
}

}  // namespace

// ---- Events ----

void AsynchronousNode::time_passed(double seconds, AsynchronousEffects& out) {
  seconds_ = seconds;
  if (options_.has_deadlines && !running_) go_on(out);
}

void AsynchronousNode::close_soon(AsynchronousEffects& out) {
  if (position_.closing == 0) follow_position({.closing = (position_.half_sweep + 1) / 2}, out);
  go_on(out);
}

void AsynchronousNode::follow_position(const JobPosition& heard, AsynchronousEffects& out) {
  position_.missed = std::max(position_.missed, heard.missed);
  position_.completed = std::max(position_.completed, heard.completed);
  if (heard.half_sweep > position_.half_sweep) enter_half_sweep(heard.half_sweep);
  if (heard.closing <= position_.closing) return;
  // The last sweep solves the users differently, so a sweep that has already begun to solve users can no longer be made
  // the last.
  const SweepClock earliest = planted(DeadlineBug::kClosesInThePast) ? 0 : (begun_before_last_ + 1) / 2;
  position_.closing = std::max(heard.closing, earliest);
  announce_position(kNoRank, out);
}

void AsynchronousNode::announce_position(Rank whom, AsynchronousEffects& out) const {
  for (Rank r = 0; options_.has_deadlines && r < connected_.size(); ++r) {
    if (connected_[r] != 0 && (whom == kNoRank || whom == r)) out.sends.push_back({r, {.position = position_}});
  }
}

// ---- The end of a half-sweep ----

bool AsynchronousNode::is_late(BlockId block) const noexcept {
  return blocks_[block].table == position_.table() && replicator_.clock(block) < position_.sweep();
}

void AsynchronousNode::enter_half_sweep(std::uint32_t half_sweep) {
  const Side ended = position_.table();
  position_.half_sweep = half_sweep;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (blocks_[b].table != ended) continue;
    if (std::exchange(counted_clocks_[b], replicator_.clock(b)) == replicator_.clock(b)) continue;
    updated_in_[b] = fractional_epoch(position_);
    counted_in_[b] = half_sweep;
  }
  if (phase_ == RunPhase::kTraining) {
    // The clock of a block understates its epoch if many sweeps have been repeated since.
    const auto updated = static_cast<SweepClock>(std::max(0.0, std::ranges::min(updated_in_)));
    position_.completed = std::max({position_.completed, updated, epoch_of(std::ranges::min(counted_clocks_))});
  }
  open_ = {};
}

void AsynchronousNode::end_half_sweep_if_due(AsynchronousEffects& out) {
  while (position_.sweep() <= last_sweep()) {
    while (open_.first_late < blocks_.size() && !is_late(open_.first_late)) ++open_.first_late;
    if (open_.first_late < blocks_.size()) break;
    enter_half_sweep(position_.half_sweep + 1);
  }
  // Only a worker that has finished its own blocks knows how long the half-sweep should take, so only such a worker
  // sets a deadline.
  if (running_ || !open_.began) return;
  for (BlockId b = open_.first_late; !open_.finished && b < blocks_.size(); ++b) {
    if (replicator_.owns(b) && is_late(b)) return;
  }
  if (!open_.finished) open_.finished = seconds_;
  if (!open_.deadline) open_.deadline = choose_deadline(*open_.began, *open_.finished);
  if (!open_.deadline || seconds_ < *open_.deadline) return;
  for (BlockId b = open_.first_late; b < blocks_.size(); ++b) {
    if (is_late(b) && !may_skip(b, position_.sweep())) return;
  }
  if (position_.closing == 0)
    position_.missed += std::llround((1.0 - worth_of_half_sweep()) * JobPosition::kPartsOfEpoch / 2);
  enter_half_sweep(position_.half_sweep + 1);
  announce_position(kNoRank, out);
}

/// Returns how much the current half-sweep counts toward progress if it ends now, from 0 to 1 for a complete one.
double AsynchronousNode::worth_of_half_sweep() const {
  std::vector<bool> delivers(record_.members.size());
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (replicator_.clock(b) > counted_clocks_[b] || counted_in_[b] + 2 > position_.half_sweep)
      delivers[record_.places[b].owner] = true;
  }
  const double now = fractional_epoch(position_);
  double all = 0.0;
  double unchanged = 0.0;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (blocks_[b].table != position_.table()) continue;
    all += static_cast<double>(options_.weights[b]);
    if (replicator_.clock(b) > counted_clocks_[b]) continue;
    const bool is_overdue =
        now - updated_in_[b] >= max_epochs_without_update(options_.epochs, now, delivers[record_.places[b].owner]);
    if (is_overdue && !planted(DeadlineBug::kCountsStandstill)) return 0.0;
    unchanged += static_cast<double>(options_.weights[b]);
  }
  // A block that was not updated also slows the convergence of the rows that read it. The square root was fitted to
  // runs on 2 to 16 workers.
  return 1.0 - std::sqrt(unchanged / all);
}

/// Returns true if the block's update for this half-sweep has arrived. For a block that this worker owns, another
/// worker must have acknowledged the update, unless all others are silent. Otherwise workers would outrun a slow
/// network.
bool AsynchronousNode::has_arrived(BlockId block, bool are_others_silent) const noexcept {
  if (is_late(block)) return false;
  if (!replicator_.owns(block) || (are_others_silent && !planted(DeadlineBug::kWaitsForAnswer))) return true;
  for (Rank r = 0; r < connected_.size(); ++r) {
    if (connected_[r] != 0 && replicator_.acknowledged(r, block) >= replicator_.version(block)) return true;
  }
  return false;
}

std::optional<double> AsynchronousNode::choose_deadline(double began, double finished) const {
  enum class OwnerProgress : std::uint8_t { kNone, kDone, kLate };
  const bool are_others_silent = seconds_ - heard_at_ > kSilentSeconds + (finished - began);
  std::vector<OwnerProgress> owners(record_.members.size());
  double all = 0.0;
  double arrived = 0.0;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    // Ignore a block that is changing owners. The change needs an answer from every worker, so the deadline must not
    // wait for it.
    if (blocks_[b].table != position_.table() || replicator_.version(b).term < record_.places[b].term) continue;
    const bool is_there = has_arrived(b, are_others_silent);
    OwnerProgress& owner = owners[record_.places[b].owner];
    owner = std::max(owner, is_there ? OwnerProgress::kDone : OwnerProgress::kLate);
    all += static_cast<double>(options_.weights[b]);
    if (is_there) arrived += static_cast<double>(options_.weights[b]);
  }
  const auto done = std::ranges::count(owners, OwnerProgress::kDone);
  const auto late = std::ranges::count(owners, OwnerProgress::kLate) + (planted(DeadlineBug::kNeedsMajority) ? 1 : 0);
  if (done == 0 || (done < late && !planted(DeadlineBug::kNeedsNoQuorum))) return std::nullopt;
  // If the workers that have finished did less than half of the work, scale their time up, so that the deadline is not
  // too early for the others.
  const double taken = (seconds_ - began) * std::max(1.0, 0.5 * all / arrived);
  const double grace = position_.sweep() <= options_.patient_sweeps ? kStartupGrace : kGrace;
  return began + taken + std::max(kLeastGraceSeconds * grace / kGrace, taken * grace);
}

// ---- What late blocks may skip ----

/// Tightens the staleness bound of `level` in the last sweep. The items are then solved from users that are trained and
/// recent, and the users are solved from the final items.
TableLevel AsynchronousNode::with_closing_bound(const BlockStep& step, TableLevel level) const noexcept {
  if (!options_.has_deadlines || level.level == Level::kStrong || planted(DeadlineBug::kClosesWithoutAll)) return level;
  if (options_.epochs <= 2) return {Level::kBounded, 0};  // No epoch is left in which a late block could catch up.
  if (step.clock < last_sweep()) return level;
  const bool is_of_last_items = step.clock == last_sweep() && step.table == Side::kItems;
  const std::uint32_t bound = is_of_last_items ? std::min(kLagOfLastItems, lag_of(step.clock, 2)) : 0;
  return {Level::kBounded, level.level == Level::kBounded ? std::min(level.max_lag, bound) : bound};
}

bool AsynchronousNode::may_skip(BlockId block, SweepClock sweep) const noexcept {
  const JobPosition next{half_sweep_of(sweep, blocks_[block].table) + 1};
  return allows(permission({next.table(), next.sweep(), {}}, block), sweep, replicator_.clock(block));
}

/// Returns the next sweep of a block. A block skips the half-sweeps that are over, except those that a reader waits
/// for. The earliest step of the job is therefore never blocked, even if a failure has rolled back some versions.
SweepClock AsynchronousNode::due_by_deadline(BlockId block) const noexcept {
  // If this worker has been neglecting one matrix, go back one half-sweep. Otherwise a worker whose steps last two
  // half-sweeps, or that alternates with another worker, could always work on the same matrix.
  const bool is_neglected =
      last_half_sweep_ < position_.half_sweep && replicator_.clock(block) + kMaxNeglectedSweeps < position_.sweep();
  const bool repeats_matrix =
      (is_neglected || overruns_ >= kOverrunsOfStarvation) && position_.half_sweep % 2 == last_half_sweep_ % 2;
  const std::uint32_t half_sweep = position_.half_sweep - (repeats_matrix ? 1 : 0);
  SweepClock sweep = replicator_.clock(block) + 1;
  while (half_sweep_of(sweep, blocks_[block].table) < half_sweep &&
         (may_skip(block, sweep) || planted(DeadlineBug::kSkipsNeededSweep)))
    ++sweep;
  return sweep;
}

/// Counts consecutive half-sweeps that ended during this worker's first step. That step also prepares the half-sweep,
/// for example by sampling negatives. A worker that has time for nothing else would hardly train its blocks, so it then
/// solves all of them in one step.
void AsynchronousNode::count_overrun(const BlockStep& step) noexcept {
  const std::uint32_t before = std::exchange(last_half_sweep_, half_sweep_of(step.clock, step.table));
  if (last_half_sweep_ == position_.half_sweep) {
    overruns_ = 0;
  } else if (last_half_sweep_ != before) {
    ++overruns_;
  }
}

/// Sorts the blocks so that the most outdated come first. If some have never been updated, keeps only those. They need
/// a step of their own, because a first update uses no momentum.
void AsynchronousNode::put_late_blocks_first(std::vector<BlockId>& blocks) const {
  const auto clock = [this](BlockId b) { return replicator_.clock(b); };
  if (!planted(DeadlineBug::kLateGoLast)) std::ranges::stable_sort(blocks, {}, clock);
  if (clock(blocks.front()) == 0) std::erase_if(blocks, [&](BlockId b) { return clock(b) > 0; });
}

bool AsynchronousNode::do_all_know_last_sweep() const noexcept {
  for (Rank r = 0; r < standings_.size() && !planted(DeadlineBug::kEndsWithoutAnswers); ++r) {
    if (r != options_.replicator.self && record_.has(r) && standings_[r].closing != position_.closing) return false;
  }
  return true;
}

}  // namespace concerto
