// How a rank's membership of a run ends.
#pragma once

#include <cstdint>

#include "concerto/node/effects.hpp"

namespace concerto {

/// Why the run is over for this rank, before it is done.
struct GroupEnd {
  enum class Kind : std::uint8_t {
    kFailed,    ///< for all: what is complete may be kept
    kCutOff,    ///< the store is silent or gone; others may go on
    kExpelled,  ///< the others go on; nothing of this rank's may be written
    kLeft,      ///< on request
    kTooLate,   ///< training was over before this rank had joined
  };
  Kind kind = Kind::kFailed;
  FailRun why;
};

}  // namespace concerto
