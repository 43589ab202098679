// The service that runs the sentinel alongside an asynchronous node. Every asynchronous run measures drift, and control
// = "sentinel" also bounds it.
#pragma once

#include <array>
#include <memory>

#include "cluster/async/driver/run_service.hpp"

namespace concerto {

class SentinelService : public RunService {
 public:
  /// Returns, for each `Side`, an upper bound on the drift |replica - owner's copy| / |owner's copy| of this worker's
  /// blocks. It is the root mean square over all replicas, smoothed over about 0.2 s.
  [[nodiscard]] virtual std::array<double, 2> drift() const = 0;
};

/// Creates the service. Call this before the worker connects to the others. Throws Error{kCorrupt} if the interactions
/// of the fixed sample are damaged.
[[nodiscard]] std::unique_ptr<SentinelService> make_sentinel_service(const ServiceSetup& setup);

}  // namespace concerto
