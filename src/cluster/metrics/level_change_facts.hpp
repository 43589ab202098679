// The report's data on a run's level changes, with the cost and the benefit of each.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cluster/control/dial.hpp"

namespace concerto {

/// The speed of the epochs between a change and the previous or next change of the level or the workers.
struct SweepSpeed {
  double epoch_seconds = 0.0;
  double blocked_share = 0.0;  ///< The fraction of the time in which the worker waited.
};

struct LevelChangeFacts {
  DialSetting from;
  DialChange change;
  double cost_seconds = 0.0;           ///< How long the change has paused training.
  std::optional<SweepSpeed> before{};  ///< Empty if the worker completed no epoch in that period.
  std::optional<SweepSpeed> after{};
};

struct LevelControlFacts {
  std::string control = "fixed";
  std::string placement = "ring";
  std::vector<LevelChangeFacts> changes{};
};

}  // namespace concerto
