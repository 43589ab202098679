// The settings that can change while a job runs (the consistency levels and the number of steps), and the record of
// such a change. The code calls these settings the "dial".
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/level.hpp"
#include "cluster/version.hpp"

namespace concerto {

struct DialSetting {
  std::array<TableLevel, 2> levels;  ///< Indexed by the `Side` that is read.
  /// A worker's steps per half-sweep, indexed by the `Side` that is written. With 0, `blocks_per_step` sets the step
  /// size.
  std::array<std::uint32_t, 2> steps{16, 16};
  friend bool operator==(const DialSetting&, const DialSetting&) = default;
};

enum class DialCause : std::uint8_t { kOperator, kAuto };

/// A request to change the setting, from an operator or from automatic level selection.
struct DialWish {
  DialSetting setting;
  DialCause cause = DialCause::kOperator;
  std::string reason;     ///< A one-line explanation for the user.
  std::string request{};  ///< The name of the operator's request in the store, or empty if there is none.
};

/// An agreed change that all workers apply. It is stored in `Roster::order`.
struct DialChange {
  DialWish wish;
  SweepClock sweep = 0;  ///< The first sweep under the new setting. No worker had begun it yet.
  double seconds = 0.0;  ///< The time since training began.
  /// The number of sweeps that lagging blocks skip, averaged over all blocks. 0 means that no block skips a sweep.
  double skipped = 0.0;
  /// Added to `sweep` to get the epoch number that users see. The two differ because sweep clocks restart when a run
  /// resumes, and because they count skipped sweeps and the progress lost to missed deadlines.
  std::int32_t offset = 0;
  [[nodiscard]] std::int64_t counted_sweep() const noexcept { return std::int64_t{sweep} + offset; }
};

/// Describes the levels, such as "eventual", "bounded (max_lag 2)" or "items eventual, users bounded (max_lag 2)".
[[nodiscard]] std::string describe(const DialSetting& setting);
/// Encodes a change for `Roster::order`, and parses it. Parsing returns nullopt if the bytes are malformed.
[[nodiscard]] std::string encode_dial_change(const DialChange& change);
[[nodiscard]] std::optional<DialChange> parse_dial_change(std::string_view bytes);

}  // namespace concerto
