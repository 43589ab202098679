// What one rank observes of the lives that it follows, and which of them it suspects. Pure; it expels nobody.
//
// A peer is heard over a channel; until one has carried a beat, by reading its key in the store. Silence is counted
// only while this rank could have heard: not while it is stopped or starved of processor time, and through the store
// only between answers.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/comm/rank_life.hpp"
#include "concerto/comm/store.hpp"
#include "concerto/node/failure_detector.hpp"

namespace concerto {

/// A member's sign of life.
struct Beat {
  Heartbeat node;
  std::uint32_t roster = 0;  ///< the epoch of the newest that it knows
  bool is_paused = false;
  bool has_channels = false;  ///< for beats
  /// Rises whenever any worker makes progress. Workers pass it on, because in a large job each hears only a few others.
  std::uint64_t job_progress = 0;
  friend bool operator==(const Beat&, const Beat&) = default;
};
/// One line of text, and back; nothing where the text is none.
[[nodiscard]] std::string to_text(const Beat& beat);
[[nodiscard]] std::optional<Beat> parse_beat(std::string_view text);

/// Times such that a silent death is confirmed within `dead_after`. In brackets: of the default limits.
struct DetectorTimes : DetectorLimits {
  explicit DetectorTimes(const DetectorLimits& limits) : DetectorLimits(limits) {}

  Tick tick_every = std::min(dead_after / 20, Tick{100});
  Tick beat_every = std::min(heartbeat_every, dead_after / 20);  ///< over channels [0.25 s]
  Tick renew_every = std::min(heartbeat_every, dead_after / 5);  ///< the lease, with a beat to the store [1 s]
  Tick poll_every = std::min(dead_after / 10, Tick{1'000});      ///< [0.5 s]
  Tick confirm_within = std::min(dead_after / 4, Tick{600});
  Tick suspect_after = dead_after - confirm_within;  ///< [4.4 s]
  /// For a connection to come back, and for a launcher to say that the end of the process ends the job [0.5 s].
  Tick closed_for = std::min(dead_after / 2, Tick{500});
  Tick lease = std::max(dead_after, Tick{1'000});
  Tick pause_after = lease * 7 / 10;  ///< from the beginning of the last renewal [3.5 s]
};

class PeerMonitor {
 public:
  enum class Sign : std::uint8_t { kNone, kClosed, kSilent, kStalled, kUnlinked };
  /// Times are those of awake(), unless they are called real.
  struct Peer {
    RankLife life;
    std::optional<Beat> last;
    bool has_channel = false;  ///< has been heard over one; from then on the store does not speak for it
    Sign sign = Sign::kNone;
    Tick suspected{0};  ///< since when it shows a sign
    Tick silence{0};    ///< that counts against it
    Tick heard{0};
    Tick moved{0};
    Tick polled{0};
    Revision revision = 0;  ///< of its beat in the store
    std::optional<Tick> closed;
    Tick real_heard{0};
    Tick real_closed{0};
    Tick link_silence{0};  ///< as of miss_link()
  };

  PeerMonitor(const DetectorLimits& limits, Tick now) : times_(limits), now_(now) {}
  [[nodiscard]] const DetectorTimes& times() const noexcept { return times_; }
  /// At least every `tick_every`; what is told next has happened at `now`.
  void pass_time(Tick now);
  /// How long this rank has been able to run.
  [[nodiscard]] Tick awake() const noexcept { return awake_; }

  /// From now on these and no others. New ones have `grace` more for their first beat.
  void follow(const std::vector<RankLife>& lives, Tick grace);
  // Of lives that are not followed nothing is kept.
  void heard(Rank rank, const Beat& beat);
  /// The store has answered with the key of `rank`, written at `revision`.
  void polled(Rank rank, const std::optional<Beat>& beat, Revision revision);
  /// The connection for beats has ended.
  void closed(RankLife life);
  /// Another connection has ended, as those of living ranks do too.
  void lost_touch(Rank rank);
  /// The link for factors with `life`, and with no other, has carried nothing for `silence`, which is too long.
  void miss_link(RankLife life, Tick silence);
  /// This rank may have been the one that was cut off: everything counts from now.
  void excuse_all();
  void excuse_stalls();

  /// Brings the signs of peers() up to date.
  void judge();
  [[nodiscard]] const std::vector<Peer>& peers() const noexcept { return peers_; }
  /// nullptr where it is not followed.
  [[nodiscard]] const Peer* peer(Rank rank) const;
  /// "no heartbeat for 4.5 s"
  [[nodiscard]] std::string evidence(const Peer& peer) const;
  /// Since the first sign of its loss, or else the last of its life.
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
