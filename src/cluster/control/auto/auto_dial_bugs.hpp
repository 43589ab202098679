// Mistakes that one could make in the automatic choice, for the simulation to find.
#pragma once

#include <cstdint>

namespace concerto {

enum class AutoDialBug : std::uint8_t {
  kNone,
  kNoMargin,       ///< any gain is worth a change
  kNoRest,         ///< a change may follow another at once
  kAwaitsTheLost,  ///< ranks that are gone must still be heard
};

}  // namespace concerto
