// Of whom a communicator is made, where ranks come and go. Its own ranks are places, 0 to its size - 1; keys of the
// store, certificates and messages have the ranks of the run.
#pragma once

#include <stop_token>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/comm/rank_life.hpp"

namespace concerto {

struct Formation {
  std::vector<RankLife> members;  ///< by place, the same on all; empty: each place is that rank, in any life
  std::stop_token stop;           ///< ends connecting with a failure, whomever it waits for

  [[nodiscard]] Rank rank_at(Rank place) const noexcept { return place < members.size() ? members[place].rank : place; }
};

}  // namespace concerto
