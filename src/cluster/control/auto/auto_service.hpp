// The service that chooses the consistency level automatically (auto_dial.hpp). Every worker sends its
// measurements to the coordinator, which requests the changes that `AutoDial` proposes.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "concerto/base/ids.hpp"

#include "cluster/async/driver/run_service.hpp"
#include "cluster/control/level_change/dial.hpp"

namespace concerto {

/// Callbacks into the other services. They are called on the node's thread.
struct AutoServiceCallbacks {
  /// Starts a change of the setting. Returns false if it cannot start now (see `LevelChangeService::request_change`).
  std::function<bool(ServiceHost&, DialWish)> request_change;
  /// Returns true if an operator has fixed the setting and has not re-enabled automatic selection.
  std::function<bool()> is_fixed_by_operator;
  /// Returns the drift of other workers' replicas of this worker's blocks, relative to the norm of the blocks.
  std::function<std::optional<double>(Side)> drift;
  /// The training loss of the last epoch that has been measured.
  std::function<std::optional<double>()> loss;
};

[[nodiscard]] std::unique_ptr<RunService> make_auto_service(const ServiceSetup& setup, AutoServiceCallbacks links);

}  // namespace concerto
