// Measures how long each peer has been silent, and derives suspicions from that (see peer_monitor.hpp).
#include "cluster/membership/peer_monitor.hpp"

#include <chrono>
#include <utility>

#include <fmt/format.h>

#include "base/codec/record.hpp"
#include "planted_node.hpp"

namespace concerto {

std::string to_text(const Beat& beat) {
  return fmt::format("{} {:d} {:d} {} {}", beat.roster, beat.is_paused, beat.has_channels, beat.job_progress,
                     to_text(beat.node));
}

std::optional<Beat> parse_beat(std::string_view text) {
  DecimalDecoder fields(text);
  Beat beat;
  fields(beat.roster, beat.is_paused, beat.has_channels, beat.job_progress);
  const std::optional<Heartbeat> node = parse_heartbeat(std::string(fields.rest_as_text()));
  if (!fields.ok() || !node) return std::nullopt;
  beat.node = *node;
  return beat;
}

void PeerMonitor::pass_time(Tick now) {
  Tick passed = now - std::exchange(now_, now);
  // A late tick shows that this worker could not run, so heartbeats may be waiting unread. Count only part of the time.
  if (!planted(NodeBug::kTrustStarvedClock)) passed = std::min(passed, 2 * times_.tick_every);
  awake_ += passed;
  for (Peer& peer : peers_) {
    if (peer.has_channel || planted(NodeBug::kCountStoreSilence)) peer.silence += passed;
  }
}

void PeerMonitor::follow(const std::vector<RankLife>& lives, Tick grace) {
  std::erase_if(peers_, [&](const Peer& peer) { return std::ranges::find(lives, peer.life) == lives.end(); });
  for (const RankLife& life : lives) {
    if (Peer* known = find(life.rank)) {
      known->silence = std::max(known->silence, -grace);
      continue;
    }
    Peer& peer = peers_.emplace_back();
    peer.life = life;
    peer.silence = -grace;
    peer.heard = peer.moved = peer.polled = awake_;
    peer.real_heard = now_;
  }
}

PeerMonitor::Peer* PeerMonitor::find(Rank rank) {
  const auto found = std::ranges::find_if(peers_, [&](const Peer& peer) { return peer.life.rank == rank; });
  return found == peers_.end() ? nullptr : &*found;
}

const PeerMonitor::Peer* PeerMonitor::peer(Rank rank) const {
  const auto found = std::ranges::find_if(peers_, [&](const Peer& peer) { return peer.life.rank == rank; });
  return found == peers_.end() ? nullptr : &*found;
}

void PeerMonitor::take(Peer& peer, const Beat& beat) const {
  if (!peer.last || peer.last->node != beat.node || !beat.node.owes || beat.is_paused) peer.moved = awake_;
  if (!planted(NodeBug::kIgnoreIdleHeartbeats) || !peer.last || peer.last->node != beat.node) peer.silence = Tick{0};
  peer.last = beat;
  peer.heard = awake_;
  peer.real_heard = now_;
  if (!planted(NodeBug::kCloseIsDeath)) peer.closed.reset();
}

void PeerMonitor::heard(Rank rank, const Beat& beat) {
  Peer* peer = find(rank);
  if (peer == nullptr || peer->life.incarnation != beat.node.incarnation) return;
  peer->has_channel = true;
  take(*peer, beat);
}

void PeerMonitor::polled(Rank rank, const std::optional<Beat>& beat, Revision revision) {
  Peer* peer = find(rank);
  if (peer == nullptr || peer->has_channel) return;
  if (planted(NodeBug::kBlameRanksForStore)) peer->silence += awake_ - std::exchange(peer->polled, awake_);
  // Limit the silence per poll. If the store was slow to answer, it may have been as slow to accept the peer's
  // heartbeat.
  peer->silence += std::min(awake_ - std::exchange(peer->polled, awake_), times_.poll_every * 3 / 2);
  if (planted(NodeBug::kBelieveStoreAlone) && !beat && peer->last) peer->silence = times_.dead_after;
  if (!beat || revision <= peer->revision) return;
  if (beat->node.incarnation != peer->life.incarnation && !planted(NodeBug::kHeartbeatOfAnyIncarnation)) return;
  peer->revision = revision;
  take(*peer, *beat);
}

void PeerMonitor::closed(RankLife life) {
  Peer* peer = find(life.rank);
  if (peer == nullptr || peer->life != life || peer->closed || planted(NodeBug::kIgnoreClose)) return;
  peer->closed = awake_;
  peer->real_closed = now_;
}

void PeerMonitor::lost_touch(Rank rank) {
  if (const Peer* peer = find(rank); peer != nullptr && !peer->has_channel) closed(peer->life);
}

void PeerMonitor::excuse_all() {
  for (Peer& peer : peers_) {
    peer.silence = planted(NodeBug::kNoGraceAfterOutage) ? awake_ - peer.heard : std::min(peer.silence, Tick{0});
    if (peer.closed) peer.closed = awake_;
  }
  excuse_stalls();
}

void PeerMonitor::excuse_stalls() {
  for (Peer& peer : peers_) peer.moved = awake_;
}

PeerMonitor::Sign PeerMonitor::sign_of(const Peer& peer, bool is_outnumbered) const {
  Tick limit = times_.suspect_after;
  if (!peer.has_channel) {
    limit -= times_.poll_every;  // A polled heartbeat is read up to this long after it was written.
  } else if (is_outnumbered) {
    limit += times_.confirm_within / 2;  // In a network partition, the larger side acts first and survives.
  }
  if (peer.closed && awake_ - *peer.closed >= times_.closed_for) {
    if (peer.has_channel || peer.silence >= times_.dead_after / 2) return Sign::kClosed;
  }
  if (peer.silence >= limit) return Sign::kSilent;
  return peer.heard - peer.moved > times_.stalled_after ? Sign::kStalled : Sign::kNone;
}

void PeerMonitor::judge() {
  const auto quiet =
      std::ranges::count_if(peers_, [&](const Peer& peer) { return peer.silence > times_.dead_after / 2; });
  const bool is_outnumbered = 2 * quiet > std::ssize(peers_) + 1;
  for (Peer& peer : peers_) {
    if (peer.sign == Sign::kNone) peer.suspected = awake_;
    peer.sign = sign_of(peer, is_outnumbered);
  }
}

std::string PeerMonitor::evidence(const Peer& peer) const {
  using Seconds = std::chrono::duration<double>;
  if (peer.sign == Sign::kStalled) {
    return fmt::format("alive, but no progress in computation or communication for {:.0f} s",
                       Seconds(missed_for(peer)).count());
  }
  return fmt::format("no heartbeat for {:.1f} s{}", Seconds(now_ - peer.real_heard).count(),
                     peer.sign == Sign::kClosed ? " and a closed connection" : "");
}

Tick PeerMonitor::missed_for(const Peer& peer) const {
  if (peer.sign == Sign::kStalled) return awake_ - peer.moved;
  const bool began_with_close = peer.closed && peer.real_closed - peer.real_heard <= 2 * times_.renew_every;
  return now_ - (began_with_close ? peer.real_closed : peer.real_heard);
}

}  // namespace concerto
