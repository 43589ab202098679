// Detects links that stay broken between live members. Worker failures are detected elsewhere, on other connections and
// sooner. If both workers are alive, however, neither is evicted there, and steps and the end of the run would wait
// forever. The class has no clock, and takes the time as an argument.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/membership/heartbeat.hpp"

namespace concerto {

class LinkWatch {
 public:
  /// A member's first message must arrive within `first_within`, and each later one within `silence` of the previous.
  LinkWatch(Rank self, Tick first_within, Tick silence) : self_(self), first_within_(first_within), silence_(silence) {}

  /// Sets the incarnation of each rank, with 0 for a rank that is not in the run. Starts the timer of each new
  /// incarnation.
  void members(std::span<const Incarnation> lives, Tick now);
  void heard(Rank peer, Tick now);

  struct DeadLink {
    Rank peer = kNoRank;
    Tick silent_for{0};
  };
  /// Returns the first link whose time limit has passed, if any.
  [[nodiscard]] std::optional<DeadLink> dead_link(Tick now) const;

 private:
  struct Link {
    Incarnation life = 0;
    Tick since{0};
    Tick limit{0};
  };
  Rank self_;
  Tick first_within_;
  Tick silence_;
  std::vector<Link> links_;  ///< Indexed by rank number.
};

}  // namespace concerto
