// Faults that the simulation plants in nodes, to see that it finds them. Each is a mistake that is easily made.
#pragma once

#include <cstdint>

namespace concerto {

enum class NodeBug : std::uint8_t {
  kNone,
  kMissNobody,          ///< connections that never come are waited for without end
  kSilenceOfTheIdle,    ///< a heartbeat counts only where its rank has got further
  kBlameTheTeller,      ///< who tells of a failure is blamed for it
  kBlameFirstSuspect,   ///< who ended a collective is blamed before there is evidence
  kHideStop,            ///< others are told of a request to stop as of a failure
  kForgetRefused,       ///< what a full connection has not taken is not sent again
  kSayOldVersion,       ///< what is sent again says what was so when it was refused
  kEndUnconnected,      ///< a run ends though some ranks were never connected
  kBelieveStoreAlone,   ///< a rank that the store has lost is dead, whatever comes from it
  kBlameRanksForStore,  ///< silence counts while no heartbeat can come
  kNoTimeToReturn,      ///< the first rank that the store answers again judges the others
  kAwaitStoreForever,   ///< a silent store is waited for without end
  kCount
};

}  // namespace concerto
