// Coalesces, transmits and acknowledges the pieces for one peer (see peer_link.hpp).
#include "cluster/relaxed/peer_link.hpp"

#include <algorithm>
#include <utility>

#include "planted_node.hpp"

namespace concerto {
namespace {

/// Smaller amounts are acknowledged by the next message that is sent anyway, unless they fill half of the window.
constexpr std::uint64_t kAcknowledgedBytes = 4096;

std::uint64_t wire_bytes(const Piece& piece) {
  constexpr std::uint64_t kHeadBytes = 96;
  return kHeadBytes + piece.bytes();
}

}  // namespace

/// A change needs the versions before it, so only a whole piece replaces them. The queue stays in the order of the
/// rounds.
void PeerLink::coalesce(std::deque<Queued>& queue, Queued next) {
  const Piece& piece = next.piece;
  const bool is_whole = (piece.payload || planted(NodeBug::kReplaceByNothing)) &&
                        (piece.encoding != RowEncoding::kChanges || planted(NodeBug::kReplaceByChanges));
  std::erase_if(queue, [&](const Queued& older) {
    if (!older.piece.payload) return true;
    if (!is_whole || older.piece.slot != piece.slot || planted(NodeBug::kNeverCoalesce)) return false;
    next.since = std::min(next.since, older.since);
    return true;
  });
  queue.push_back(std::move(next));
}

void PeerLink::send(Piece piece, double now) {
  coalesce(outgoing_, {std::move(piece), now});
}

bool PeerLink::has_unsent(const PieceSlot& slot) const noexcept {
  return std::ranges::any_of(outgoing_, [&](const Queued& one) { return one.piece.payload && one.piece.slot == slot; });
}

std::vector<PeerMessage> PeerLink::release(PeerStatus status) {
  status.received = received_;
  std::vector<PeerMessage> messages;
  for (; !outgoing_.empty() && (bytes_in_transit_ < window_bytes_ || planted(NodeBug::kIgnoreWindow));
       outgoing_.pop_front()) {
    auto& [piece, since] = outgoing_.front();
    in_transit_.push_back({wire_bytes(piece), since, piece.payload && piece.slot.has_rows()});
    bytes_in_transit_ += wire_bytes(piece);
    messages.push_back({status, std::move(piece)});
  }
  const bool is_acknowledgement_due = unacknowledged_bytes_ >= std::min(kAcknowledgedBytes, window_bytes_ / 2);
  if (messages.empty() && (is_status_due_ || is_acknowledgement_due)) messages.push_back({status});
  if (messages.empty()) return messages;
  // An echo confirms all rows that were made before its stamp, so it must not overtake any.
  if (outgoing_.empty()) messages.back().status.echo = status_.stamp;
  is_status_due_ = false;
  unacknowledged_bytes_ = 0;
  last_released_ = status.stamp;
  return messages;
}

void PeerLink::receive(PeerMessage message, double now, std::vector<double>& delays) {
  for (std::uint64_t k = status_.received; k < message.status.received && !in_transit_.empty(); ++k) {
    if (in_transit_.front().has_rows) delays.push_back(now - in_transit_.front().since);
    bytes_in_transit_ -= in_transit_.front().bytes;
    in_transit_.pop_front();
  }
  message.status.echo = std::max(message.status.echo, status_.echo);
  status_ = message.status;
  if (!message.piece) return;
  ++received_;
  unacknowledged_bytes_ += wire_bytes(*message.piece);
  reached_ = {message.piece->at.sweep, message.piece->at.round + 1};
  if (message.piece->payload) coalesce(incoming_, {*std::move(message.piece), now});
}

void PeerLink::take(const std::function<bool(const Piece&)>& takes) {
  std::deque<Queued> kept;
  for (Queued& queued : incoming_) {
    if (!takes(queued.piece)) kept.push_back(std::move(queued));
  }
  incoming_ = std::move(kept);
}

}  // namespace concerto
