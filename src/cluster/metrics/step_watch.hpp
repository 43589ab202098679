// What goes along with a rank's steps where a configuration asks for it, the same under every level: their pace, the
// log of what they made, and by collectives what readers get of it.
#pragma once

#include <cstdint>
#include <functional>

#include "cluster/metrics/pace.hpp"
#include "model/version_log.hpp"

namespace concerto {

class PublishedFactors;
namespace monitor {
class WorkerMeter;
}  // namespace monitor

/// All outlive the run; nullptr: not asked for.
struct StepWatch {
  Pace* pace = nullptr;
  VersionLog* versions = nullptr;
  PublishedFactors* shelf = nullptr;
  monitor::WorkerMeter* meter = nullptr;

  void paced(std::uint32_t sweep, Side side, const std::function<void()>& work) const {
    if (pace != nullptr) {
      pace->step(sweep, side, work);
    } else {
      work();
    }
  }
  [[nodiscard]] double held_seconds() const noexcept { return pace != nullptr ? pace->held_seconds() : 0.0; }
};

}  // namespace concerto
