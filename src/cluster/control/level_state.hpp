// Derives a run's current consistency levels from its configuration and membership views, and works out what an
// operator's request would change. These are pure functions, shared by the workers and `concerto job`.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>

#include "concerto/base/ids.hpp"
#include "concerto/config/config.hpp"

#include "cluster/control/dial.hpp"
#include "cluster/membership/roster.hpp"

namespace concerto {

/// The largest `max_lag` that a request may set. The configuration has the same limit.
inline constexpr std::uint32_t kHighestMaxLag = 1'000'000;

/// Returns the setting with which a run of this configuration starts.
[[nodiscard]] DialSetting initial_level_setting(const ReplicationConfig& config);

struct LevelState {
  DialSetting setting;
  /// Whether an operator has chosen the setting and has not re-enabled automatic selection since.
  bool is_set_by_operator = false;

  /// Applies and returns the change that `roster` orders, if any. A rollback leaves the setting unchanged.
  std::optional<DialChange> apply_roster(const Roster& roster);
};

[[nodiscard]] LevelState level_after(const DialSetting& initial, std::span<const Roster> history);

struct LevelRequest {
  std::optional<Level> level{};            ///< The new level, or nullopt to re-enable automatic selection.
  std::optional<Side> table{};             ///< The matrix to change, or nullopt for both.
  std::optional<std::uint32_t> max_lag{};  ///< The new `max_lag`, or nullopt to keep the current one.
  friend bool operator==(const LevelRequest&, const LevelRequest&) = default;
};

/// Formats a request as the text of `OperatorRequest::level`, such as "bounded items 3" or "auto both -", and parses
/// this text. Parsing returns nullopt for any other text.
[[nodiscard]] std::string encode_level_request(const LevelRequest& request);
[[nodiscard]] std::optional<LevelRequest> parse_level_request(std::string_view words);

/// Interprets the text of an operator's level request. Returns the change to make, with `DialWish::request` left empty.
/// If nothing is to change, returns the reply to store under `run_keys::answer` instead. `automatic` is set if the run
/// has control = "auto", and a request for "auto" restores it.
[[nodiscard]] std::variant<DialWish, std::string> interpret_level_request(std::string_view words,
                                                                          const LevelState& position,
                                                                          const std::optional<DialSetting>& automatic);

}  // namespace concerto
