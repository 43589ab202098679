// The automatic choice at work (node/auto_dial.hpp): every rank tells the coordinator its figures, and the coordinator
// asks the dial for what the controller wishes.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "concerto/base/ids.hpp"
#include "concerto/node/dial.hpp"

#include "cluster/async/driver/run_service.hpp"

namespace concerto {

/// What it needs of the other services. Called on the node's thread.
struct AutoLinks {
  /// Begins a change. False: not now, because another is under way or an operator holds the dial.
  std::function<bool(ServiceHost&, DialWish)> ask;
  /// Has an operator chosen the setting, and not given the dial back?
  std::function<bool()> is_held;
  /// How far the others' copies of this rank's blocks are from them, as a share of their norm.
  std::function<std::optional<double>(Side)> drift;
  /// The training loss of the last epoch that has been measured.
  std::function<std::optional<double>()> loss;
};

[[nodiscard]] std::unique_ptr<RunService> make_auto_service(const ServiceSetup& setup, AutoLinks links);

}  // namespace concerto
