// Links that stay dead between living members. Whether a rank lives is judged elsewhere, on other connections, and
// sooner; where no verdict comes, steps and the end of the run would wait for ever. Pure: time is an argument.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/node/failure_detector.hpp"

namespace concerto {

class LinkWatch {
 public:
  /// A member has `first_within` for its first message, and `silence` from each to the next.
  LinkWatch(Rank self, Tick first_within, Tick silence) : self_(self), first_within_(first_within), silence_(silence) {}

  /// By rank; 0: not in the run. Time begins for the lives that are new.
  void members(std::span<const Incarnation> lives, Tick now);
  void heard(Rank peer, Tick now);

  struct DeadLink {
    Rank peer = kNoRank;
    Tick silent_for{0};
  };
  /// The first whose time is over.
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
  std::vector<Link> links_;  ///< by rank
};

}  // namespace concerto
