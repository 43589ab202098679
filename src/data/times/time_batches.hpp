// Iterates over a column of timestamps that may be in memory, on disk, or divided among the members of a team.
#pragma once

#include <cmath>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "base/team.hpp"
#include "table/text/time_scale.hpp"
#include "table/text/times.hpp"

namespace concerto::data {

struct TimeBatches {
  using Visit = std::function<void(std::span<const std::int64_t>)>;

  std::uint64_t total = 0;                     ///< The number of timestamps in the whole team.
  std::function<void(const Visit&)> for_each;  ///< Visits this member's times.
  Team team{};

  /// Wraps timestamps that are in memory. The result refers to `times`, which must outlive it.
  [[nodiscard]] static TimeBatches from_span(std::span<const std::int64_t> times, const Team& team = {}) {
    return {team.sum(times.size()), [times](const Visit& visit) { visit(times); }, team};
  }
  /// Returns a sample of the team's timestamps that is large enough to infer their unit. With `with_extremes`, the
  /// sample includes the earliest and the latest nonnegative timestamp.
  [[nodiscard]] std::vector<std::int64_t> sample(bool with_extremes = true) const;
};

/// Returns `scale.seconds(time)`, but avoids the call in the common case of seconds since 1970.
[[nodiscard]] inline double in_seconds(const TimeScale& scale, std::int64_t time) {
  constexpr std::int64_t kYear2255 = 9'000'000'000;
  return scale.is_unix_time() && time >= 0 && time < kYear2255 ? static_cast<double>(time) : scale.seconds(time);
}

/// Converts between seconds and ticks, which are microseconds. A time without a timestamp stays one.
[[nodiscard]] inline std::int64_t to_ticks(double seconds) noexcept {
  return std::llround(seconds * kTicksPerSecond);
}
[[nodiscard]] constexpr double to_seconds(std::int64_t ticks) noexcept {
  return static_cast<double>(ticks) / kTicksPerSecond;
}

}  // namespace concerto::data
