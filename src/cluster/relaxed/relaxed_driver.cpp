// Performs the steps and installations of the relaxed levels, and reads the peers' messages.
#include <algorithm>
#include <memory>
#include <ranges>
#include <utility>
#include <vector>

#include "cluster/sync/rank_driver.hpp"
#include "monitor/worker_meter.hpp"

namespace concerto {

/// The node lists its installations before its steps. They share one task, so that the lane is woken only once.
void RankDriver::begin_relaxed_turn() {
  if (turn_.installs.empty() && turn_.steps.empty()) return;
  const auto turn = std::make_shared<RelaxedTurn>(std::exchange(turn_, {}));
  std::ranges::for_each(turn->installs, [this](const InstallRows& e) { compare_speeds(e); });
  compute([this, turn] { compute_turn(*turn); }, [this, turn] { end_turn(*turn); });
}

void RankDriver::compute_turn(RelaxedTurn& turn) {
  if (!turn.steps.empty() && !sit_out_pause()) return;
  const auto run_steps = [&] {
    for (const RunStep& e : turn.steps)
      turn.pieces.push_back(
          trainer_.make_pieces(e.step, e.order.value(), run_.successors.value_or(std::vector<Rank>())));
  };
  // As at the level strong, an emulation does not stretch the measuring of an epoch.
  const bool is_tally = !turn.steps.empty() && trainer_.is_tally(turn.steps.front().step);
  const StepId first = turn.installs.empty() ? turn.steps.front().step : turn.installs.front().step;
  run_.watch.paced(iteration_, first.side, [&] {
    for (InstallRows& e : turn.installs)
      turn.drifts.push_back(trainer_.take_pieces(e.step, std::exchange(e.pieces, {}).value()));
    if (!is_tally) run_steps();
  });
  if (is_tally) run_steps();
  for (const RunStep& e : turn.steps) {
    if (!e.order.value().skips) log(trainer_.changed_rows(e.step));
  }
}

void RankDriver::end_turn(RelaxedTurn& turn) {
  RelaxedMeter& meter = *run_.relaxed.meter;
  for (const auto& [e, drift] : std::views::zip(turn.installs, turn.drifts)) {
    meter.record_drift(drift);
    meter.record_figures(node_.deadlines()->take_figures());
    if (drift > run_.relaxed.max_drift.value_or(drift)) {
      meter.begin_synchronization(drift);
      node_.deadlines()->epochs().call_barrier();
    }
    node_.rows_installed(e.step);
  }
  for (auto&& [e, pieces] : std::views::zip(turn.steps, turn.pieces)) node_.step_finished(e.step, std::move(pieces));
}

void RankDriver::compare_speeds(const InstallRows& e) {
  ComputeTimes times;
  for (const Piece& piece : e.pieces.value()) {
    if (piece.slot.kind != RoundKind::kTally || !piece.is_current) continue;
    times.seconds.push_back(piece.tally.seconds);
    times.sweep_ratios.push_back(piece.tally.sweep_ratio);
    if (piece.sender == run_.node.rank && run_.watch.meter != nullptr)
      run_.watch.meter->record_pass(piece.tally.share / run_.node.ranks);
  }
  if (!run_.rebalances || wants_rebalancing_ || times.seconds.size() < run_.node.ranks) return;
  EpochRecord record;
  record.epoch = e.step.epoch;
  if (node_.deadlines()->epochs().is_last()) record.last_epoch = record.epoch;
  wants_rebalancing_ = run_.rebalances(record, times);
}

/// No operation is under way between barriers, so one is started to let the communicator fail with the right suspect.
void RankDriver::read_mail() {
  const double seconds = std::chrono::duration<double>(Clock::now() - origin_).count();
  node_.deadlines()->time_passed(seconds);
  for (auto& [sender, message] : mail_.value().receive(seconds)) node_.deadlines()->receive(sender, std::move(message));
  if (has_broken_link_ || !node_.is_between_barriers()) return;
  const std::optional<Rank> peer = mail_.value().broken_link();
  has_broken_link_ = peer.has_value();
  if (peer) await(communicator_.receive({run_.membership, Purpose::kItemRows}, *peer, {}), [] {});
}

}  // namespace concerto
