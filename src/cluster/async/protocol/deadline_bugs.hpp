// Deliberate bugs in the deadlines of half-sweeps, which the simulation must detect.
#pragma once

#include <cstdint>

namespace concerto {

enum class DeadlineBug : std::uint8_t {
  kNone,
  kNeedsMajority,       ///< The quorum is a strict majority, so a job with two workers waits for both.
  kWaitsForAnswer,      ///< Own blocks count only when they are acknowledged, even if all others are silent.
  kNeedsNoQuorum,       ///< The fastest worker sets the deadline.
  kSkipsNeededSweep,    ///< An owner skips a sweep that a reader has to wait for.
  kLateGoLast,          ///< The same blocks miss every deadline.
  kClosesWithoutAll,    ///< The last sweep does not wait for late blocks.
  kClosesInThePast,     ///< A sweep that has begun as an ordinary one becomes the last.
  kEndsWithoutAnswers,  ///< The coordinator ends the job before all agree on the last sweep.
  kForgetsPosition,     ///< A newly connected peer is not told the job's position.
  kCountsStandstill,    ///< Sweeps in which a worker is stalled still count as epochs.
};

}  // namespace concerto
