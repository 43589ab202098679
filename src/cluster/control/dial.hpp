// The settings that can change while a job runs (the consistency levels), and the record of
// such a change. The code calls these settings the "dial".
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/level.hpp"

namespace concerto {

struct DialSetting {
  std::array<TableLevel, 2> levels;  ///< Indexed by the `Side` that is read.
  friend bool operator==(const DialSetting&, const DialSetting&) = default;

  [[nodiscard]] bool is_relaxed() const noexcept {
    return levels[0].level != Level::kStrong || levels[1].level != Level::kStrong;
  }
};

inline constexpr DialSetting kStrongSetting{{TableLevel{Level::kStrong}, TableLevel{Level::kStrong}}};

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
  std::uint32_t epoch = 0;  ///< The first epoch under the new setting.
  double seconds = 0.0;     ///< The time since training began.
};

/// Describes the levels, such as "eventual", "bounded (max_lag 2)" or "items eventual, users bounded (max_lag 2)".
[[nodiscard]] std::string describe(const DialSetting& setting);
/// Encodes a change for `Roster::order`, and parses it. Parsing returns nullopt if the bytes are malformed.
[[nodiscard]] std::string encode_dial_change(const DialChange& change);
[[nodiscard]] std::optional<DialChange> parse_dial_change(std::string_view bytes);

}  // namespace concerto
