// The members of a communicator in a run whose workers can join and leave. The communicator numbers its members by
// position (`place`), from 0 to its size - 1. Store keys, certificates and messages use the run's rank numbers instead.
#pragma once

#include <stop_token>
#include <vector>

#include "concerto/base/ids.hpp"

#include "comm/rank_life.hpp"

namespace concerto {

struct Formation {
  /// The members by position, identical on all workers. If empty, each position stands for the rank with that number,
  /// in any incarnation.
  std::vector<RankLife> members;
  std::stop_token stop;  ///< Makes connecting fail at once, regardless of which worker it is waiting for.

  [[nodiscard]] Rank rank_at(Rank place) const noexcept { return place < members.size() ? members[place].rank : place; }
};

}  // namespace concerto
