// Deliberate bugs in the sentinel. The simulation plants each of them and must detect it.
#pragma once

#include <cstdint>

namespace concerto {

enum class SentinelBug : std::uint8_t {
  kNone,
  kPermitFromAnswer,
  kPermitOfAnyOwner,
  kIgnoreAge,
  kSingleMoves,
  kForgetLostQuestion,
  kNoAlarm,
  kSkipDraining,
  kSkipSettling,
  kStayStopped,
  kNoTurns,
  kTurnForAll,
};

}  // namespace concerto
