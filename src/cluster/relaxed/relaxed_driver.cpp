// Performs the steps and installations of the relaxed levels, and reads the peers' messages.
#include <memory>
#include <utility>
#include <vector>

#include "cluster/sync/rank_driver.hpp"
#include "monitor/worker_meter.hpp"

namespace concerto {

void RankDriver::run_relaxed_step(const RunStep& e) {
  const auto pieces = std::make_shared<std::vector<Piece>>();
  compute(
      [this, e, pieces] {
        if (!sit_out_pause()) return;
        const auto step = [&] {
          *pieces = trainer_.make_pieces(e.step, e.order.value(), run_.successors.value_or(std::vector<Rank>()));
        };
        // As at the level strong, an emulation does not stretch the measuring of an epoch.
        trainer_.is_tally(e.step) ? step() : run_.watch.paced(iteration_, e.step.side, step);
        if (!e.order.value().skips) log(trainer_.changed_rows(e.step));
      },
      [this, step = e.step, pieces] { node_.step_finished(step, std::move(*pieces)); });
}

void RankDriver::install_pieces(const InstallRows& e) {
  compare_speeds(e);
  const auto drift = std::make_shared<double>(0.0);
  compute(
      [this, e, drift] {
        run_.watch.paced(iteration_, e.step.side, [&] { *drift = trainer_.take_pieces(e.step, e.pieces.value()); });
      },
      [this, step = e.step, drift] {
        RelaxedMeter& meter = *run_.relaxed.meter;
        meter.record_drift(*drift);
        meter.record_figures(node_.deadlines()->take_figures());
        if (*drift > run_.relaxed.max_drift.value_or(*drift)) {
          meter.begin_synchronization(*drift);
          node_.deadlines()->epochs().call_barrier();
        }
        node_.rows_installed(step);
      });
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
