// Ranks that share a machine's processors but take the time of machines of their own, some of them slow: for measuring
// what a level is worth where ranks are not alike. The same under every level.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>

#include "concerto/base/ids.hpp"
#include "concerto/config/config.hpp"

namespace concerto {

/// A step lasts at least `pace` times the CPU time of its thread, and where its rank is slow so many times longer. What
/// a step was late by, because the processors were busy or the system woke it late, the next ones are shorter by: so
/// the mean holds. Phases count from the first step, and a step that reaches into another goes on at that one's speed.
/// From one thread.
class Pace {
 public:
  /// `now` and `cpu` are clocks, of which `sleep_until` waits for the first: by default the machine's, and the CPU time
  /// of the calling thread.
  struct Clocks {
    std::function<std::chrono::nanoseconds()> now;
    std::function<std::chrono::nanoseconds()> cpu;
    std::function<void(std::chrono::nanoseconds)> sleep_until;
  };
  Pace(const EmulationConfig& emulation, Rank rank, Rank ranks);
  Pace(const EmulationConfig& emulation, Rank rank, Rank ranks, Clocks clocks);

  /// For a rank that joins, before its first step: training began so many seconds ago.
  void set_elapsed(double seconds);

  /// Does the work of a step and returns when its time is over. An exception of the work's passes at once.
  void step(std::uint32_t sweep, Side side, const std::function<void()>& work);
  /// Call this from the work of a step that has waited for other workers. The step then lasts that much longer, and
  /// the wait is neither an error nor made up for.
  void add_wait(std::chrono::nanoseconds time) noexcept { waited_ += time; }

  /// Seconds that steps waited beyond their work.
  [[nodiscard]] double held_seconds() const noexcept { return held_; }
  /// How late steps ended in the mean, as a share of how long they were to last: what other load on the machine and
  /// too many ranks for its processors do.
  [[nodiscard]] double error() const noexcept { return meant_ > 0.0 ? late_ / meant_ : 0.0; }

 private:
  /// The seconds that a step lasts which begins at `from_seconds` and would last `unslowed` on a rank that is not slow.
  [[nodiscard]] double length(std::uint32_t sweep, Side side, double from_seconds, double unslowed) const;

  EmulationConfig emulation_;
  Rank rank_;
  Rank ranks_;
  Clocks clocks_;
  std::optional<std::chrono::nanoseconds> training_began_;
  std::chrono::nanoseconds behind_{0};  ///< what the last step was late by
  std::chrono::nanoseconds waited_{0};  ///< In the present step.
  double held_ = 0.0;
  double late_ = 0.0;   ///< sum over steps, seconds
  double meant_ = 0.0;  ///< likewise
};

/// How many times longer the steps of a half-sweep last: a pure function, so that runs under every level have the same
/// slow periods. `ranks`: that the run began with; those that join beyond them are never slow. `at_seconds`: since
/// training began.
[[nodiscard]] double slowness(const EmulationConfig& emulation, Rank rank, Rank ranks, std::uint32_t sweep, Side side,
                              double at_seconds = 0.0) noexcept;

/// Returns how long a step lasts that begins at `from_seconds` and needs `seconds` between the worker's pauses. This is
/// a pure function too.
[[nodiscard]] double with_pauses(const EmulationConfig& emulation, Rank rank, double from_seconds,
                                 double seconds) noexcept;

}  // namespace concerto
