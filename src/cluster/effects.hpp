// What a node asks its driver to do, in the order in which it is to be begun. Values; no behaviour.
//
// Those of the compute lane are performed one after another; exchanges run beside them. With one rank there
// are none of these.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/ids.hpp"

#include "base/result.hpp"
#include "cluster/membership/heartbeat.hpp"
#include "cluster/relaxed/piece.hpp"

namespace concerto {

/// Exchange what all ranks must know of the data. The first of all.
struct ExchangeFacts {
  std::uint64_t operation = 0;
};
/// At a relaxed level, an epoch can take several iterations.
struct Iteration {
  std::uint32_t number = 1;  ///< It equals the epoch until a deadline is missed.
  bool is_new = true;        ///< Whether this is the first sweep that the worker does of it.
  bool is_last = false;
};
/// Prepare a sweep, and list its rounds. Compute lane.
struct BeginSweep {
  std::uint32_t epoch = 1;
  Side side = Side::kItems;
  std::optional<Iteration> iteration{};  ///< Set at the relaxed levels.
};
/// How a step is done at a relaxed level.
struct StepOrder {
  std::uint32_t block = 0;  ///< It replaces the round's, because late blocks go first.
  bool skips = false;
  bool votes = false;     ///< Whether a tally votes for a barrier, at which the epoch is measured instead.
  bool is_first = false;  ///< Whether this is the first iteration since the workers connected.
  bool is_last = false;   ///< Whether it is the last. That may become known only in its opening round.
  /// Whether the rows of the step have been skipped in every iteration before. For a tally, whether any still have.
  bool is_untrained = false;
  std::uint64_t version = 0;   ///< It grows with the position of the round.
  std::vector<bool> absent{};  ///< By worker, whether the sweep goes on without it.
};
/// Do this rank's share of the round. Compute lane.
struct RunStep {
  StepId step;
  std::optional<StepOrder> order{};  ///< Set at the relaxed levels.
};
/// At the relaxed levels, this replaces ExchangeRows.
struct SendMessage {
  Rank to = 0;
  PeerMessage message;
};
/// Exchange the pieces of the round. `operation` numbers what a rank gives to others in the run.
struct ExchangeRows {
  StepId step;
  std::uint64_t operation = 0;
};
/// Take up the received pieces of the round. Compute lane.
struct InstallRows {
  StepId step;
  std::optional<std::vector<Piece>>
      pieces{};  ///< Set at the relaxed levels. Late pieces of other rounds are among them.
};
/// Measure this rank's share of the epoch's sums. Compute lane.
struct MeasureEpoch {
  std::uint32_t epoch = 1;
  bool is_last = false;  ///< At a relaxed level, whether all workers have trained it as the last.
};
struct ExchangeSums {
  std::uint64_t operation = 0;
};
/// From everybody's sums, alike on all ranks: record the epoch, and go on or stop. Compute lane.
struct DecideEpoch {
  std::uint32_t epoch = 1;
  bool is_tallied = false;  ///< At a relaxed level, whether there was no barrier. Training then goes on.
};
/// Training is over: make this rank's share of the result from what was kept. Compute lane.
struct PrepareResult {};
/// Exchange what of the result not all have.
struct ExchangeResult {
  std::uint64_t operation = 0;
};
/// Take up what was exchanged, and measure this rank's share of what has not been measured. Compute lane.
struct MeasureResult {};
/// From everybody's sums: the result is complete. Compute lane.
struct TakeResult {};
/// The result is complete here; the run ends when it is for all.
struct MeetAtEnd {
  std::uint64_t operation = 0;
};
/// Training is over; the last.
struct FinishRun {
  std::uint32_t epochs = 0;  ///< complete
};
/// Why a run has failed. The failure's message is one line that names the rank to blame.
struct FailRun {
  Failure failure;
  Rank blamed = kNoRank;
  bool is_stopped = false;  ///< a rank was asked to stop while there was nothing to keep: nobody is to blame
  ErrorReason reason = ErrorReason::kOther;
};
using Effect =
    std::variant<ExchangeFacts, BeginSweep, RunStep, ExchangeRows, SendMessage, InstallRows, MeasureEpoch, ExchangeSums,
                 DecideEpoch, PrepareResult, ExchangeResult, MeasureResult, TakeResult, MeetAtEnd, FinishRun>;

/// The effects of a node, and the numbers of what it gives to others.
struct EffectList {
  std::vector<Effect> effects;
  std::uint64_t operations = 0;  ///< begun so far

  void push(Effect effect) { effects.push_back(std::move(effect)); }
  [[nodiscard]] std::uint64_t next_operation() noexcept { return operations++; }
};

}  // namespace concerto
