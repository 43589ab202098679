// Lets an owner bound how far the replicas of its blocks have drifted, and for how long, without seeing them. The owner
// records how far each version moved a block, and knows which version each replica holder has acknowledged. By the
// triangle inequality, the sum of the moves since that version bounds the distance. *Drift* is this distance divided by
// the norm of the owner's copy.
#pragma once

#include <cstddef>
#include <vector>

#include "cluster/version.hpp"

namespace concerto {

struct DriftLimits {
  double max_drift = 0.05;      ///< The drift limit, called D in the sentinel's comments.
  double within_seconds = 2.0;  ///< How long a replica may exceed `max_drift`, called T in the sentinel's comments.
};

/// Upper bounds on the drift of one replica. They also hold if the replica has a newer version than assumed.
struct CopyDrift {
  /// False if the replica is older than the recorded history of its block. The bounds then cover only the recorded
  /// changes.
  bool is_known = true;
  double drift = 0.0;         ///< The current drift.
  double lasting = 0.0;       ///< The drift that the replica had `within_seconds` ago.
  double far_seconds = 0.0;   ///< The time since the drift exceeded `max_drift`, or 0 if it has not.
  double late_seconds = 0.0;  ///< How long the replica has been out of date.
};

/// Records how far each new version moved one block. Times are in seconds on the owner's clock. Each call costs at most
/// O(`kMostMoves`).
class DriftLedger {
 public:
  /// The most version changes that are stored. Beyond it, changes that are close in time are merged, which can only
  /// raise the drift bounds.
  static constexpr std::size_t kMostMoves = 64;

  /// `first` is the version that the owner starts with. The default is the version of the initial factors.
  explicit DriftLedger(const Version& first = {1, 0}) : base_(first) {}

  /// Records that `version` is `distance` away from the previous version and has the given `norm`. A NaN counts as a
  /// very large drift.
  void moved(const Version& version, double distance, double norm, double now);
  /// Discards the recorded changes up to `version`. Call this when every replica holder has this version or a newer
  /// one.
  void forget_up_to(const Version& version);

  [[nodiscard]] CopyDrift of_copy(const Version& held, const DriftLimits& limits, double now) const;
  [[nodiscard]] std::size_t moves() const noexcept { return moves_.size(); }

 private:
  struct Move {
    Version version;
    double at = 0.0;
    double distance = 0.0;
    double norm = 0.0;
  };
  Version base_;
  std::vector<Move> moves_;
};

}  // namespace concerto
