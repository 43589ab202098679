// How far the copies of an owner's blocks are from it, and since when, without seeing them. The owner notes how far
// each version moved a block, and knows which version each holder has acknowledged; by the triangle inequality the
// path since then bounds the distance. *Drift* is that distance over the norm of the owner's state.
#pragma once

#include <cstddef>
#include <vector>

#include "concerto/replication/version.hpp"

namespace concerto {

struct DriftLimits {
  double max_drift = 0.05;      ///< D
  double within_seconds = 2.0;  ///< T
};

/// Upper bounds of one copy, which hold for every newer version too.
struct CopyDrift {
  bool is_known = true;       ///< false: it is older than the ledger, which counts only what has happened since
  double drift = 0.0;         ///< now
  double lasting = 0.0;       ///< the drift that it had T ago
  double far_seconds = 0.0;   ///< since its drift passed D; 0: it has not
  double late_seconds = 0.0;  ///< since it has not been the newest
};

/// Of one block. Times are seconds by the owner's clock. Each call costs at most O(kMostMoves).
class DriftLedger {
 public:
  /// Beyond so many, moves that are close in time count as one, which can only raise the bounds.
  static constexpr std::size_t kMostMoves = 64;

  /// `first`: what the owner begins with; by default the initial values.
  explicit DriftLedger(const Version& first = {1, 0}) : base_(first) {}

  /// `version` is `distance` from the one before, and has that `norm`. What is no number counts as far.
  void moved(const Version& version, double distance, double norm, double now);
  /// Every holder has this version, or a newer one.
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
