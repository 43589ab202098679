// Tracks what one worker observes of the incarnations that it monitors, and which of them it suspects. The class is a
// pure state machine, and it evicts no worker.
//
// A peer's heartbeats arrive over a channel. Until the first one has, the peer's key in the store is polled instead.
// Silence is counted only while this worker could have received heartbeats. It is not counted while this worker is
// suspended or starved of processor time, nor, for a polled peer, while the store does not answer.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/membership/heartbeat.hpp"
#include "comm/rank_life.hpp"
#include "comm/store.hpp"

namespace concerto {

/// A member's heartbeat message.
struct Beat {
  Heartbeat node;
  std::uint32_t roster = 0;  ///< The epoch of the newest membership view that the sender knows.
  bool is_paused = false;
  bool has_channels = false;  ///< Whether the sender has channels for heartbeats.
  /// Rises whenever any worker makes progress. Workers pass it on, because in a large job each hears only a few others.
  std::uint64_t job_progress = 0;
  friend bool operator==(const Beat&, const Beat&) = default;
};
/// Formats a heartbeat as one line of text, and parses it. Parsing returns nullopt if the text is malformed.
[[nodiscard]] std::string to_text(const Beat& beat);
[[nodiscard]] std::optional<Beat> parse_beat(std::string_view text);

/// Intervals and timeouts that are chosen so that a worker that dies silently is confirmed dead within `dead_after`.
/// The defaults given below result from the default `DetectorLimits`.
struct DetectorTimes : DetectorLimits {
  explicit DetectorTimes(const DetectorLimits& limits) : DetectorLimits(limits) {}

  Tick tick_every = std::min(dead_after / 20, Tick{100});
  /// The interval of heartbeats over channels, 0.25 s by default.
  Tick beat_every = std::min(heartbeat_every, dead_after / 20);
  /// The interval of lease renewals, 1 s by default. Each renewal also writes a heartbeat to the store.
  Tick renew_every = std::min(heartbeat_every, dead_after / 5);
  Tick poll_every = std::min(dead_after / 10, Tick{1'000});  ///< The interval of polling the store, 0.5 s by default.
  Tick confirm_within = std::min(dead_after / 4, Tick{600});
  Tick suspect_after = dead_after - confirm_within;  ///< The silence after which a peer is suspected, 4.4 s by default.
  /// How long a connection must stay closed to count as a sign of failure, 0.5 s by default. This gives the peer time
  /// to reconnect, and gives a launcher time to report that the exit of the process ends the job.
  Tick closed_for = std::min(dead_after / 2, Tick{500});
  Tick lease = std::max(dead_after, Tick{1'000});
  /// A worker pauses this long after the start of its last successful lease renewal, 3.5 s by default.
  Tick pause_after = lease * 7 / 10;
};

class PeerMonitor {
 public:
  enum class Sign : std::uint8_t { kNone, kClosed, kSilent, kStalled };
  /// What is known about one peer. Times are on the clock of `awake()`, except in the fields that start with `real_`.
  struct Peer {
    RankLife life;
    std::optional<Beat> last;
    /// Whether a heartbeat has arrived over a channel. From then on, the peer's heartbeats in the store are ignored.
    bool has_channel = false;
    Sign sign = Sign::kNone;
    Tick suspected{0};  ///< Since when the peer has shown a sign of failure.
    Tick silence{0};    ///< The duration of silence that counts against the peer.
    Tick heard{0};
    Tick moved{0};
    Tick polled{0};
    Revision revision = 0;  ///< The revision of the peer's last heartbeat in the store.
    std::optional<Tick> closed;
    Tick real_heard{0};
    Tick real_closed{0};
  };

  PeerMonitor(const DetectorLimits& limits, Tick now) : times_(limits), now_(now) {}
  [[nodiscard]] const DetectorTimes& times() const noexcept { return times_; }
  /// Advances the time. Call this at least every `tick_every`. Events reported afterwards count as having happened at
  /// `now`.
  void pass_time(Tick now);
  /// Returns how long this worker has been able to run.
  [[nodiscard]] Tick awake() const noexcept { return awake_; }

  /// Sets the incarnations to monitor. New ones get an additional `grace` period for their first heartbeat.
  void follow(const std::vector<RankLife>& lives, Tick grace);
  // Events about incarnations that are not monitored are ignored.
  void heard(Rank rank, const Beat& beat);
  /// Records the result of polling the heartbeat key of `rank`, which was written at `revision`.
  void polled(Rank rank, const std::optional<Beat>& beat, Revision revision);
  /// Records that the heartbeat connection to `life` has closed.
  void closed(RankLife life);
  /// Records that some other connection to `rank` has closed, which can also happen to a live worker.
  void lost_touch(Rank rank);
  /// Restarts the timers of all peers, because this worker may have been the one that was cut off.
  void excuse_all();
  void excuse_stalls();

  /// Updates the `sign` of each peer.
  void judge();
  [[nodiscard]] const std::vector<Peer>& peers() const noexcept { return peers_; }
  /// Returns the peer with this rank number, or nullptr if it is not monitored.
  [[nodiscard]] const Peer* peer(Rank rank) const;
  /// Describes why the peer is suspected, such as "no heartbeat for 4.5 s".
  [[nodiscard]] std::string evidence(const Peer& peer) const;
  /// Returns the time since the first sign of the peer's failure, or else since its last sign of life.
  [[nodiscard]] Tick missed_for(const Peer& peer) const;

 private:
  [[nodiscard]] Peer* find(Rank rank);
  void take(Peer& peer, const Beat& beat) const;
  [[nodiscard]] Sign sign_of(const Peer& peer, bool is_outnumbered) const;

  DetectorTimes times_;
  Tick now_;
  Tick awake_{0};
  std::vector<Peer> peers_;
};

}  // namespace concerto
