// One process of a run: a rank keeps its number when it is started again, and gets another incarnation.
#pragma once

#include "concerto/base/ids.hpp"

namespace concerto {

struct RankLife {
  Rank rank = kNoRank;
  Incarnation incarnation = 0;  ///< 0: any
  friend bool operator==(const RankLife&, const RankLife&) = default;
};

}  // namespace concerto
