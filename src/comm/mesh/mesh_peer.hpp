// What a mesh knows of one other rank: which of its lives is wanted, where it is, and the connection with it. Guarded
// by the mesh's mutex.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>

#include "concerto/base/ids.hpp"
#include "concerto/base/result.hpp"
#include "concerto/base/rng.hpp"
#include "concerto/comm/channel.hpp"
#include "concerto/comm/mesh.hpp"

#include "comm/mesh/mesh_directory.hpp"

namespace concerto {

/// A connection of a pair, from its first attempt to its end.
struct MeshLink {
  enum class Phase : std::uint8_t { kGreeting, kOpen, kOver };

  Rank peer = 0;
  bool is_dialed = false;
  MeshPlace place;  ///< the life at its other end; where dialed, its address too
  Phase phase = Phase::kGreeting;
  bool is_early = false;  ///< has greeted before its life was wanted, and waits
  ConnectionNumber number = 0;
  std::chrono::steady_clock::time_point since;  ///< of the phase
  std::shared_ptr<Channel> channel;
  std::optional<Failure> verdict;  ///< why this side has ended it
};

struct MeshPeer {
  static constexpr Incarnation kAnyLife = 0;

  std::optional<Incarnation> wanted = kAnyLife;
  Incarnation dropped_below = 0;
  MeshPlace place;  ///< as published; of lower ranks only
  std::shared_ptr<MeshLink> current;
  bool is_dialing = false;  ///< a link that was dialed is not over
  std::chrono::steady_clock::time_point next_attempt;
  std::uint32_t failures = 0;   ///< since a connection lasted
  Incarnation incarnation = 0;  ///< the highest that was met
  ConnectionNumber number = 0;
  MeshCounters counters;  ///< of what is over
  Random random{0};       ///< of pauses

  [[nodiscard]] bool has_dropped(Incarnation life) const { return life < dropped_below; }
  [[nodiscard]] bool wants(Incarnation life) const {
    return !has_dropped(life) && (wanted == kAnyLife || wanted == life);
  }
  /// Drops the lives before `life`; without one, that which was wanted.
  void want(std::optional<Incarnation> life) {
    dropped_below = std::max(dropped_below, life.value_or(std::max(wanted.value_or(0), incarnation) + 1));
    wanted = life;
  }
};

}  // namespace concerto
