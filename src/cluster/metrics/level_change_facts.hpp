// The report's data on a run's level changes, with the cost and the benefit of each.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cluster/control/level_change/dial.hpp"

namespace concerto {

/// The speed of the sweeps just before or just after a change, averaged over the workers.
struct SweepSpeed {
  double epoch_seconds = 0.0;
  double blocked_share = 0.0;  ///< The fraction of the time in which the level did not allow the next step.
};

struct LevelChangeFacts {
  DialSetting from;
  DialChange change;
  double cost_seconds = 0.0;           ///< The mean time that a worker was idle because of the change.
  std::optional<SweepSpeed> before{};  ///< Empty if no remaining worker completed a sweep in that period.
  std::optional<SweepSpeed> after{};
};

struct LevelControlFacts {
  std::string control = "fixed";
  std::string placement = "ring";
  std::vector<LevelChangeFacts> changes{};
};

}  // namespace concerto
