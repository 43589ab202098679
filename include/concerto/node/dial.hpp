// What of a run may change while it lives, and the record of such a change.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "concerto/replication/level.hpp"
#include "concerto/replication/version.hpp"

namespace concerto {

struct DialSetting {
  std::array<TableLevel, 2> levels;            ///< by the Side that is read
  std::array<std::uint32_t, 2> steps{16, 16};  ///< of a rank in a half-sweep, by the Side that is written
  friend bool operator==(const DialSetting&, const DialSetting&) = default;
};

enum class DialCause : std::uint8_t { kOperator, kAuto };

/// What somebody asks for.
struct DialWish {
  DialSetting setting;
  DialCause cause = DialCause::kOperator;
  std::string reason;     ///< one line for people
  std::string request{};  ///< an operator's: its name in the store
};

/// What all ranks follow: the order of a roster.
struct DialChange {
  DialWish wish;
  SweepClock sweep = 0;  ///< the first under the new setting; no rank had begun it
  double seconds = 0.0;  ///< since training began
  double skipped = 0.0;  ///< sweeps that blocks which are behind leave out, in the mean over all; 0: none skips
  /// For people, who count epochs: clocks begin anew with a resumed run, and include what was skipped.
  std::int32_t offset = 0;
  [[nodiscard]] std::int64_t counted_sweep() const noexcept { return std::int64_t{sweep} + offset; }
};

/// "eventual", "bounded (max_lag 2)", "items eventual, users bounded (max_lag 2)".
[[nodiscard]] std::string describe(const DialSetting& setting);
/// For Roster::order, and back; nothing for other bytes.
[[nodiscard]] std::string encode_dial_change(const DialChange& change);
[[nodiscard]] std::optional<DialChange> parse_dial_change(std::string_view bytes);

}  // namespace concerto
