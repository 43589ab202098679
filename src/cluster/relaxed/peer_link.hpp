// The host-side queues between a worker and one peer. Both are bounded, because a new version of a piece replaces the
// older ones that still wait. At most a window of bytes is in transit.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <vector>

#include "cluster/relaxed/piece.hpp"

namespace concerto {

class PeerLink {
 public:
  explicit PeerLink(std::uint64_t window_bytes) : window_bytes_(window_bytes) {}

  void send(Piece piece, double now);
  /// Returns whether a version of the slot still waits for room in the window.
  [[nodiscard]] bool has_unsent(const PieceSlot& slot) const noexcept;
  /// Makes the next call of `release` return a message, even if there is no piece to send.
  void send_status() noexcept { is_status_due_ = true; }
  /// Returns the messages that may be transmitted now. `status` needs only the fields that are the same for all peers.
  [[nodiscard]] std::vector<PeerMessage> release(PeerStatus status);

  /// Appends to `delays` how long each newly acknowledged piece of rows has taken since `send`.
  void receive(PeerMessage message, double now, std::vector<double>& delays);
  /// Calls `takes` with the received pieces in order, and removes those for which it returns true.
  void take(const std::function<bool(const Piece&)>& takes);

  [[nodiscard]] const PeerStatus& status() const noexcept { return status_; }
  /// Returns whether the peer's piece of a round has arrived, or will never be sent.
  [[nodiscard]] bool is_past(RoundPosition round) const noexcept { return reached_ > round; }
  [[nodiscard]] double last_released() const noexcept { return last_released_; }
  /// Returns the number of pieces in the longer of the two queues.
  [[nodiscard]] std::size_t longest_queue() const noexcept { return std::max(outgoing_.size(), incoming_.size()); }

 private:
  struct Queued {
    Piece piece;
    double since = 0.0;
  };
  struct InTransit {
    std::uint64_t bytes = 0;
    double since = 0.0;
    bool has_rows = false;
  };
  static void coalesce(std::deque<Queued>& queue, Queued next);

  std::uint64_t window_bytes_;
  std::deque<Queued> outgoing_;
  std::deque<InTransit> in_transit_;
  std::uint64_t bytes_in_transit_ = 0;
  double last_released_ = 0.0;
  bool is_status_due_ = false;

  std::deque<Queued> incoming_;
  PeerStatus status_;
  RoundPosition reached_;
  std::uint64_t received_ = 0;
  std::uint64_t unacknowledged_bytes_ = 0;
};

}  // namespace concerto
