// The changes of a run's level, with what each has cost and brought: for its report.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "concerto/node/dial.hpp"

namespace concerto {

/// Over the sweeps next to a change, on one side of it, in the mean over ranks.
struct SweepSpeed {
  double epoch_seconds = 0.0;
  double blocked_share = 0.0;  ///< of the time, in which the level did not allow the next step
};

struct DialChangeFacts {
  DialSetting from;
  DialChange change;
  double cost_seconds = 0.0;           ///< that a rank stood still for it, in the mean
  std::optional<SweepSpeed> before{};  ///< nothing: no rank that is left has done a whole sweep there
  std::optional<SweepSpeed> after{};
};

struct DialFacts {
  std::string control = "fixed";
  std::string placement = "ring";
  std::vector<DialChangeFacts> changes{};
};

}  // namespace concerto
