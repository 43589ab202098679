// Identifies one worker process of a run. A restarted worker keeps its rank number but gets a new incarnation number.
#pragma once

#include "concerto/base/ids.hpp"

namespace concerto {

struct RankLife {
  Rank rank = kNoRank;
  Incarnation incarnation = 0;  ///< 0 matches any incarnation.
  friend bool operator==(const RankLife&, const RankLife&) = default;
};

}  // namespace concerto
