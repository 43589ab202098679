// Queues the messages that did not fit into full connections. Each peer's queue records which blocks need a message,
// but not the blocks' contents. The contents are filled in once there is room, so a newer version replaces an older
// one, and there is at most one queued message per peer, block and message kind.
#pragma once

#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/async/replication/replicator.hpp"

namespace concerto {

class RefusedSends {
 public:
  explicit RefusedSends(Rank ranks) : peers_(ranks) {}

  /// Returns whether the connection to `peer` is full and accepts nothing until `resume()` is called.
  [[nodiscard]] bool is_full(Rank peer) const noexcept { return peers_[peer].is_full; }
  void refuse(Rank peer) noexcept { peers_[peer].is_full = true; }
  void refuse(Rank peer, const ReplicaMessage& message);
  /// Drops the queue of `peer` because its connection has ended.
  void forget(Rank peer) { peers_[peer] = {}; }
  /// Appends the queued messages for `peer` to `out`, in order and brought up to date. Call this when the connection
  /// has room again. Returns false if some messages were dropped as obsolete, for example because their blocks have
  /// changed owners. The caller must then resend everything that the peer may have missed.
  [[nodiscard]] bool resume(Rank peer, const Replicator& replicator, ReplicaEffects& out);

 private:
  struct Peer {
    bool is_full = false;
    std::vector<ReplicaMessage> due;
  };
  std::vector<Peer> peers_;
};

}  // namespace concerto
