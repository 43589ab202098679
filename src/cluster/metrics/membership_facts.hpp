// What a run's report says of the ranks that came and went.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

/// How training went on after a change.
struct Resumption {
  double seconds = 0.0;  ///< from when a rank heard of the change to its next step
  std::uint64_t blocks = 0;
  std::uint64_t moved = 0;       ///< to other owners
  std::uint64_t recomputed = 0;  ///< of which no copy was left: made anew
  std::uint64_t restored = 0;    ///< likewise: taken from a snapshot
};

struct MembershipChange {
  std::uint32_t epoch = 0;  ///< of membership
  std::string change;       ///< "lost", "joined", ...
  Rank rank = kNoRank;      ///< kNoRank: it is about no one rank
  Incarnation incarnation = 0;
  Rank ranks = 0;  ///< after it
  std::string evidence;
  std::string snapshot;                    ///< of a rollback
  std::optional<double> detected_seconds;  ///< of a loss
  std::optional<Resumption> resumption;    ///< nothing: no step followed
};

struct MembershipFacts {
  std::uint32_t ranks_lost = 0;
  std::uint32_t ranks_joined = 0;
  std::uint32_t ranks_left = 0;
  std::uint32_t rollbacks = 0;
  std::uint64_t blocks_recomputed = 0;
  std::uint64_t blocks_restored = 0;
  std::vector<Rank> members;  ///< at the end
  std::vector<MembershipChange> changes;
};

}  // namespace concerto
