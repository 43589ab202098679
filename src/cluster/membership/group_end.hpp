// Describes how a worker's membership in a run ends.
#pragma once

#include <cstdint>

#include "cluster/effects.hpp"

namespace concerto {

/// The reason why the run is over for this worker before the run is done.
struct GroupEnd {
  enum class Kind : std::uint8_t {
    kFailed,    ///< The run has failed for all workers. Completed work may be saved.
    kCutOff,    ///< This worker lost the store or failed to join. The others may continue.
    kExpelled,  ///< This worker was evicted and must not write anything. The others continue.
    kLeft,      ///< This worker has left on request.
    kTooLate,   ///< Training ended, or this worker was asked to stop, before it had joined.
  };
  Kind kind = Kind::kFailed;
  FailRun why;
};

}  // namespace concerto
