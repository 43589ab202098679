// The state that a mesh keeps for one other worker: the expected incarnation, its address, and the connection to it.
// Guarded by the mesh's mutex.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>

#include "concerto/base/ids.hpp"

#include "base/random/rng.hpp"
#include "base/result.hpp"
#include "comm/channel.hpp"
#include "comm/mesh/mesh.hpp"
#include "comm/mesh/mesh_directory.hpp"

namespace concerto {

/// One connection between two workers, from the attempt to connect until it ends.
struct MeshLink {
  enum class Phase : std::uint8_t { kGreeting, kOpen, kOver };

  Rank peer = 0;
  bool is_dialed = false;
  MeshPlace place;  ///< The peer's incarnation, and also its address if this side opened the connection.
  Phase phase = Phase::kGreeting;
  /// True if the peer sent its greeting before its incarnation was expected, and is kept waiting.
  bool is_early = false;
  ConnectionNumber number = 0;
  /// When the attempt began, the channel connected, or the link opened, whichever happened last.
  std::chrono::steady_clock::time_point since;
  std::shared_ptr<Channel> channel;
  std::optional<Failure> close_reason;  ///< The reason why this side ended the connection, if it did.
};

struct MeshPeer {
  static constexpr Incarnation kAnyIncarnation = 0;

  std::optional<Incarnation> wanted = kAnyIncarnation;
  Incarnation dropped_below = 0;
  MeshPlace place;  ///< The incarnation and address that the peer published. Set only for lower-numbered peers.
  std::shared_ptr<MeshLink> current;
  bool is_dialing = false;  ///< True while an outgoing connection is being opened or is open.
  std::chrono::steady_clock::time_point next_attempt;
  /// The number of recent failed connections, which sets the delay before the next attempt. Reset by a long-lived
  /// connection or a newly published `place`.
  std::uint32_t failures = 0;
  Incarnation incarnation = 0;  ///< The highest incarnation that has connected so far.
  ConnectionNumber number = 0;
  MeshCounters counters;  ///< The peer's statistics, without the traffic of the current connection.
  Random random{0};       ///< Generates the jitter for the delays between connection attempts.

  [[nodiscard]] bool has_dropped(Incarnation life) const { return life < dropped_below; }
  [[nodiscard]] bool expects_incarnation(Incarnation life) const {
    return !has_dropped(life) && (wanted == kAnyIncarnation || wanted == life);
  }
  /// Expects the incarnation `life` from now on, and rejects all earlier ones. With nullopt, expects none and also
  /// rejects the incarnation that was expected or connected so far.
  void expect_incarnation(std::optional<Incarnation> life) {
    dropped_below = std::max(dropped_below, life.value_or(std::max(wanted.value_or(0), incarnation) + 1));
    wanted = life;
  }
};

}  // namespace concerto
