// Lists the rounds of a sweep, and schedules their stages (see sweep_schedule.hpp).
#include "cluster/sync/sweep_schedule.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// One step runs and the next waits beside it, so that the compute thread need not wait for the state machine.
constexpr std::uint32_t kStepsAhead = 2;

/// Appends a round that needs the first `after` rounds, and the one that is `distance` before it.
void add_round(std::vector<SweepRound>& rounds, SweepRound round, std::uint32_t distance = kRoundsInFlight) {
  const auto index = static_cast<std::uint32_t>(rounds.size());
  if (planted(NodeBug::kIgnoreRoundsInFlight)) distance = index + 1;
  round.after = std::max(round.after, index + 1 - std::min(index + 1, distance));
  rounds.push_back(round);
}

}  // namespace

/// Up to kRoundsInFlight tiles take turns, so that one is computed while the sums and results of the others travel.
std::vector<SweepRound> plan_rounds(const SweepOutline& sweep) {
  std::vector<SweepRound> rounds;
  if (sweep.has_totals || sweep.is_relaxed) add_round(rounds, {RoundKind::kTotals});
  if (sweep.has_samples) add_round(rounds, {RoundKind::kSamples});
  const auto opening = planted(NodeBug::kSolveBeforeTotals) ? 0 : static_cast<std::uint32_t>(rounds.size());
  for (std::uint32_t block = 0; block < sweep.row_rounds; ++block)
    add_round(rounds, {RoundKind::kRows, block, 0, opening, sweep.sends_rows || sweep.is_relaxed});
  for (std::uint32_t first = 0; first < sweep.tiles; first += kRoundsInFlight) {
    const std::uint32_t turns = std::min(kRoundsInFlight, sweep.tiles - first);
    for (std::uint32_t stage = 0; stage < 2 * sweep.passes; ++stage) {
      RoundKind kind = stage % 2 == 0 ? RoundKind::kPartialSums : RoundKind::kResults;
      if (sweep.is_relaxed && stage + 1 == 2 * sweep.passes) kind = RoundKind::kWideRows;
      const std::uint32_t distance = stage == 0 || planted(NodeBug::kAssumeFullTurns) ? kRoundsInFlight : turns;
      for (std::uint32_t tile = first; tile < first + turns; ++tile)
        add_round(rounds, {kind, tile, stage / 2, opening}, distance);
    }
  }
  if (sweep.has_tally) add_round(rounds, {RoundKind::kTally}, 1);
  return rounds;
}

/// The part that arrives in a round is trained in the same round of the next stratum.
std::vector<SweepRound> plan_rounds(const Rotation& rotation, bool is_relaxed) {
  std::vector<SweepRound> rounds;
  if (is_relaxed) add_round(rounds, {RoundKind::kTotals});
  const std::uint32_t distance =
      planted(NodeBug::kTrainPartEarly) ? kRoundsInFlight : std::min(rotation.parts_per_rank, kRoundsInFlight);
  for (std::uint32_t round = 0; round < rotation.rounds(); ++round)
    add_round(rounds,
              {RoundKind::kPart, round % rotation.parts_per_rank, rotation.stratum(round), is_relaxed ? 1U : 0U},
              distance);
  if (is_relaxed) add_round(rounds, {RoundKind::kTally}, 1);
  return rounds;
}

SweepSchedule::SweepSchedule(std::uint32_t epoch, Side side, std::vector<SweepRound> rounds, Rank workers,
                             EffectList& out, bool is_relaxed)
    : epoch_(epoch),
      side_(side),
      rounds_(std::move(rounds)),
      has_arrived_(rounds_.size()),
      steps_ahead_(is_relaxed ? 1 : kStepsAhead) {
  for (SweepRound& round : rounds_) round.exchanges = round.exchanges && workers > 1;
  advance(out);
}

void SweepSchedule::step_finished(const StepId& step, EffectList& out) {
  CONCERTO_CHECK(step == (StepId{epoch_, side_, finished_}), "a step finished that was not the next");
  has_arrived_[finished_++] = !rounds_[step.round].exchanges;
  if (!has_arrived_[step.round]) out.push(ExchangeRows{step, out.next_operation()});
  advance(out);
}

void SweepSchedule::rows_exchanged(const StepId& step, EffectList& out) {
  CONCERTO_CHECK(step.epoch == epoch_ && step.side == side_ && step.round < finished_ && !has_arrived_[step.round],
                 "an exchange that was not begun");
  has_arrived_[step.round] = true;
  advance(out);
}

void SweepSchedule::rows_installed(const StepId& step, EffectList& out) {
  CONCERTO_CHECK(step == (StepId{epoch_, side_, installed_}), "a round was installed that was not the next");
  ++installed_;
  advance(out);
}

/// The compute thread keeps the order of its effects, so a step may follow an installation that has only been begun.
void SweepSchedule::advance(EffectList& out) {
  while (installing_ < finished_ && has_arrived_[installing_]) out.push(InstallRows{{epoch_, side_, installing_++}});
  while (started_ < std::min<std::size_t>(rounds_.size(), finished_ + steps_ahead_) &&
         rounds_[started_].after <= installing_)
    out.push(RunStep{{epoch_, side_, started_++}});
}

std::uint32_t SweepSchedule::round() const noexcept {
  return finished_ > 0 && finished_ == rounds_.size() ? finished_ - 1 : finished_;
}

}  // namespace concerto
