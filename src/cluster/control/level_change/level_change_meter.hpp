// Measures the cost and the benefit of each change of the consistency level. Every worker measures its own steps, so
// the results survive the loss of any single worker. The meter has no clock, and the caller passes in all times.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>

#include "cluster/metrics/level_change_facts.hpp"
#include "cluster/version.hpp"

namespace concerto {

/// The number of sweeps that are compared before and after a change. Fewer are used if another change is closer.
inline constexpr std::uint32_t kComparedSweeps = 8;

struct SweepTimes {
  std::uint64_t sweeps = 0;
  double seconds = 0.0;
  double blocked_seconds = 0.0;
};

/// One worker's measurements of one change. The struct is sent to other workers as raw bytes.
struct LevelChangeMeasurement {
  /// The idle time that the change caused. Negative if the worker did not train both before and after the change.
  double cost_seconds = -1.0;
  SweepTimes before;
  SweepTimes after;
};

class LevelChangeMeter {
 public:
  /// The elapsed time and the time spent blocked. Both only increase until the next `restart()`.
  struct MeterReading {
    double seconds = 0.0;
    double blocked_seconds = 0.0;
  };

  /// Restarts the sweep count at 1, as after a rollback. Completed measurements are kept.
  void restart() { progress_ = {}; }
  /// Records that the membership view with epoch `roster` orders a change that takes effect at `sweep`.
  void record_change(std::uint32_t roster, SweepClock sweep) { progress_.pending_changes.push_back({roster, sweep}); }
  /// Records that the next step is waiting for the workers to agree on a change.
  void record_hold() noexcept { progress_.is_held_up = true; }
  void step_begins(SweepClock sweep, MeterReading at);
  void step_ends(bool ends_sweep, MeterReading at);

  [[nodiscard]] LevelChangeMeasurement measurement(std::uint32_t roster) const;

 private:
  struct PendingChange {
    std::uint32_t roster = 0;
    SweepClock sweep = 0;
  };
  struct TrainingProgress {
    std::deque<PendingChange> pending_changes;  ///< The changes whose first sweep has not been reached yet.
    /// The epoch of the membership view that ordered the last measured change.
    std::optional<std::uint32_t> current_change;
    /// The times of the most recent sweeps since `current_change`, one element per sweep.
    std::deque<SweepTimes> recent;
    MeterReading sweep_began;
    std::optional<double> step_ended;
    double idle_seconds = 0.0;  ///< The idle seconds that will be charged to the next change.
    bool is_held_up = false;
  };

  TrainingProgress progress_;
  std::map<std::uint32_t, LevelChangeMeasurement> measures_;
};

/// Fills in the cost and the effect of a change from the measurements of all workers.
void combine_level_measurements(std::span<const LevelChangeMeasurement> by_rank, LevelChangeFacts& facts);

}  // namespace concerto
