// Deliberate bugs in the automatic choice of level, which the simulation must detect.
#pragma once

#include <cstdint>

namespace concerto {

enum class AutoDialBug : std::uint8_t {
  kNone,
  kNoMargin,             ///< Any predicted gain triggers a change.
  kNoMinInterval,        ///< A change may follow another immediately.
  kWaitsForLostWorkers,  ///< Decisions still wait for reports from workers that are gone.
};

}  // namespace concerto
