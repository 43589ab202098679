// What each change of the dial costs and brings. Every rank measures its own steps, so the figures depend on no single
// rank's life. No clock: the caller says when something happened.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>

#include "concerto/replication/version.hpp"

#include "cluster/metrics/dial_facts.hpp"

namespace concerto {

/// So many sweeps before a change and after it are compared, unless another change is nearer.
inline constexpr std::uint32_t kSweepsOfEffect = 8;

struct SweepTimes {
  std::uint64_t sweeps = 0;
  double seconds = 0.0;
  double blocked_seconds = 0.0;
};

/// Of one change on one rank; it may travel as its bytes.
struct DialMeasure {
  double cost_seconds = -1.0;  ///< negative: the rank did not work before and after it
  SweepTimes before;
  SweepTimes after;
};

class DialMeter {
 public:
  /// Both rise during a training.
  struct Moment {
    double seconds = 0.0;
    double blocked_seconds = 0.0;
  };

  /// Sweeps count from 1 again, as after a rollback. What was measured stays.
  void restart() { now_ = {}; }
  /// The roster of that epoch orders a change from `sweep` on.
  void ordered(std::uint32_t roster, SweepClock sweep) { now_.ordered.push_back({roster, sweep}); }
  /// The next step waits for the ranks to agree on a change.
  void held_up() noexcept { now_.is_held_up = true; }
  void step_begins(SweepClock sweep, Moment at);
  void step_ends(bool ends_sweep, Moment at);

  [[nodiscard]] DialMeasure measure(std::uint32_t roster) const;

 private:
  struct Order {
    std::uint32_t roster = 0;
    SweepClock sweep = 0;
  };
  struct Training {
    std::deque<Order> ordered;           ///< and not reached yet
    std::optional<std::uint32_t> holds;  ///< the roster of the last change that was measured
    std::deque<SweepTimes> recent;       ///< single sweeps since then
    Moment sweep_began;
    std::optional<double> step_ended;
    double stood_still = 0.0;  ///< for the next change
    bool is_held_up = false;
  };

  Training now_;
  std::map<std::uint32_t, DialMeasure> measures_;
};

/// Fills in cost and effect from the measures of all ranks.
void add_measures(std::span<const DialMeasure> by_rank, DialChangeFacts& facts);

}  // namespace concerto
