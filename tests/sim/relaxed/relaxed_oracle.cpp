// Checks the course of a relaxed job (see relaxed_oracle.hpp).
#include "sim/relaxed/relaxed_oracle.hpp"

#include <algorithm>

namespace concerto::sim {

RelaxedOracle::RelaxedOracle(const RelaxedPlot& plot) : plot_(plot), workers_(plot.node.ranks) {
  for (Worker& worker : workers_) {
    worker.peers.resize(plot.node.ranks, Presence::kPresent);
    worker.arrived.resize(plot.node.ranks);
    worker.decided = plot.node.first_epoch - 1;
  }
}

// ---- Steps and deadlines ----

void RelaxedOracle::step_begins(const WorkerSweep& sweep, const RunStep& step) {
  const PieceSlot slot = sweep.slot_of(step);
  if (step.order.value().skips) deadline_missed(sweep, slot.kind == RoundKind::kRows);
  if (step.order.value().skips && sweep.iteration == 0) workers_[sweep.rank].skipped_first.push_back(slot);
  // An iteration is repeated if only some workers have trained it as the last.
  promise(!is_on_time() || !plot_.disturbances.empty() || sweep.epoch == plot_.node.first_epoch + sweep.iteration,
          "nothing was late, but the iterations differ from the epochs");
  // In a round of rows, a worker with a long queue also counts as absent.
  slot.kind == RoundKind::kRows ? check_order_of_blocks(sweep, step) : check_presence(sweep, step);
  if (step.step.round == 1) check_lag_of_work(sweep);
  if (!step.order.value().skips) workers_[sweep.rank].done[slot] = sweep.iteration + 1;
}

void RelaxedOracle::check_last_iteration(const WorkerSweep& sweep, const RunStep& step) {
  if (step.order.value().is_last == sweep.is_last) return;
  promise(!sweep.is_last && sweep.side == Side::kItems && step.step.round <= 1,
          "an iteration becomes the last after some of it was trained");
  promise(!std::ranges::contains(sweep.rounds, RoundKind::kSamples, &SweepRound::kind),
          "an iteration becomes the last after its samples were drawn");
}

void RelaxedOracle::deadline_missed(const WorkerSweep& sweep, bool skips_rows) {
  promise(plot_.theme != RelaxedPlot::Theme::kCalm, "a deadline is missed although all workers are equally fast");
  const bool may_skip_first =
      skips_rows && sweep.epoch == 1 && std::ranges::min(plot_.deadlines().most_misses) == kAnyMisses;
  promise(sweep.iteration > 0 || may_skip_first, "a deadline is missed in the first iteration");
  promise(sweep.epoch > plot_.deadlines().full_epochs, "a deadline is missed in an epoch that must be complete");
  last_miss_ = std::max(last_miss_.value_or(0), sweep.iteration);
}

void RelaxedOracle::check_presence(const WorkerSweep& sweep, const RunStep& step) {
  for (Rank peer = 0; peer < plot_.node.ranks; ++peer) {
    Presence& presence = workers_[sweep.rank].peers[peer];
    const bool is_absent = step.order.value().absent[peer];
    if (presence == Presence::kReturned && step.step.round > 0) continue;
    promise(presence != Presence::kReturned || !is_absent, "a worker that has returned is not awaited again");
    presence = is_absent ? Presence::kAbsent : Presence::kPresent;
  }
}

void RelaxedOracle::check_order_of_blocks(const WorkerSweep& sweep, const RunStep& step) const {
  const bool is_first = sweep.rounds[step.step.round - 1].kind != RoundKind::kRows;
  if (!is_first || sweep.iteration == 0) return;
  const PieceSlot slot = sweep.slot_of(step);
  const std::map<PieceSlot, std::uint32_t>& done = workers_[sweep.rank].done;
  const auto done_before = [&](std::uint32_t block) {
    const auto found = done.find({slot.side, slot.kind, block});
    return found != done.end() ? found->second : 0;
  };
  for (const SweepRound& other : sweep.rounds) {
    if (other.kind == slot.kind)
      promise(done_before(slot.block) <= done_before(other.block), "a block is passed over, although it is later");
  }
}

/// Sums and parts of SGD are not read as copies, so their bound limits how long any worker may leave them out.
void RelaxedOracle::check_lag_of_work(const WorkerSweep& sweep) const {
  for (const Worker& worker : workers_) {
    for (const auto& [slot, after] : worker.done) {
      if (slot.kind != RoundKind::kPart && (slot.kind != RoundKind::kPartialSums || slot.pass > 0)) continue;
      promise(sweep.iteration - std::min(sweep.iteration, after) <= plot_.most_misses(slot.side),
              "a worker's sums or updates are left out more often than the level allows");
    }
  }
}

void RelaxedOracle::step_finished(const WorkerSweep& sweep, const RunStep& step) {
  workers_[sweep.rank].finished = {sweep.number, step.step.round};
}

void RelaxedOracle::piece_arrived(Rank from, Rank to, RoundPosition round) {
  workers_[to].arrived[from] = round;
  Presence& presence = workers_[to].peers[from];
  if (presence == Presence::kAbsent) presence = Presence::kReturned;
}

void RelaxedOracle::round_ends(const WorkerSweep& sweep, std::uint32_t round, std::uint32_t furthest) {
  const auto has_rows = [&](std::uint32_t index) {
    return index < sweep.rounds.size() && sweep.rounds[index].kind == RoundKind::kRows;
  };
  // The rounds of rows share the deadline of the last one.
  if (has_rows(round) && has_rows(round + 1)) return;
  const RoundPosition here{sweep.number, round};
  Worker& own = workers_[sweep.rank];
  own.arrived[sweep.rank] = here;
  if (std::ranges::min(own.arrived) >= here) return;
  promise(!plot_.deadlines().waits_for_all, "a worker is left behind although all are needed");
  // A worker may still wait for a tally when the others have gone on to an iteration with deadlines.
  const bool is_overtaken = furthest > sweep.number;
  if (is_overtaken && sweep.rounds[round].kind == RoundKind::kTally) return;
  deadline_missed(sweep, false);
  if (is_overtaken) return;
  const auto finished = std::ranges::count_if(workers_, [&](const Worker& worker) { return worker.finished >= here; });
  promise(2 * finished >= std::ssize(workers_), "a round ends without a quorum");
}

// ---- Epochs ----

void RelaxedOracle::barrier_reached(const WorkerSweep& sweep, const MeasureEpoch& measure) {
  promise(barriers_.try_emplace(measure.epoch, sweep.number).first->second == sweep.number,
          "the workers reach the barrier of an epoch after different sweeps");
  promise(std::ranges::all_of(workers_, [&](const Worker& worker) { return worker.decided < measure.epoch; }),
          "a worker has passed an epoch at whose barrier another waits");
  const auto is_trained = [&](const PieceSlot& slot) { return workers_[sweep.rank].done.contains(slot); };
  promise(sweep.iteration == 0 || std::ranges::all_of(workers_[sweep.rank].skipped_first, is_trained),
          "training could stop at a barrier with rows that were never trained");
  if (!measure.is_last) return;
  last_epoch_ = measure.epoch;
  promise(sweep.is_last, "training ends after an iteration that a worker did not train as the last");
  promise(last_miss_ != sweep.iteration, "a deadline is missed in the last iteration");
}

void RelaxedOracle::epoch_decided(Rank rank, const DecideEpoch& decide) {
  promise(decide.epoch == ++workers_[rank].decided, "an epoch is decided twice, or not at all");
  promise(decide.is_tallied != barriers_.contains(decide.epoch), "only some workers end an epoch at a barrier");
  const bool is_evaluated = plot_.evaluates_every > 0 && decide.epoch % plot_.evaluates_every == 0;
  promise(!decide.is_tallied || (!is_evaluated && decide.epoch < plot_.node.epochs), "an epoch misses its barrier");
}

void RelaxedOracle::training_ends(Rank rank, bool may_be_early) const {
  promise(workers_[rank].decided == last_epoch_, "training ends without a last iteration");
  promise(may_be_early || last_epoch_ == plot_.node.epochs, "training ends too early");
}

}  // namespace concerto::sim
