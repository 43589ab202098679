// The sentinel beside a node: every asynchronous run measures drift, and control = "sentinel" bounds it.
#pragma once

#include <array>
#include <memory>

#include "cluster/async/driver/run_service.hpp"

namespace concerto {

class SentinelService : public RunService {
 public:
  /// By Side: |copy - owner's| / |owner's| of the blocks that this rank owns, at most; the root mean square over their
  /// holders, smoothed over about 0.2 s.
  [[nodiscard]] virtual std::array<double, 2> drift() const = 0;
};

/// Before this rank connects with the others. Error{kCorrupt} where the entries of the fixed sample are damaged.
[[nodiscard]] std::unique_ptr<SentinelService> make_sentinel_service(const ServiceSetup& setup);

}  // namespace concerto
