// Where a run's dial stands, by its configuration and its rosters, and what an operator's request makes of it. Pure;
// the ranks and `concerto job` share it.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>

#include "concerto/base/ids.hpp"
#include "concerto/config/config.hpp"
#include "concerto/node/dial.hpp"
#include "concerto/node/roster.hpp"

namespace concerto {

/// As in a configuration.
inline constexpr std::uint32_t kHighestMaxLag = 1'000'000;

/// With which a run of that configuration begins.
[[nodiscard]] DialSetting first_setting(const ReplicationConfig& config);

/// Returns what control = "auto" means with deadlines, which is eventual unless the user has asked for a bound.
[[nodiscard]] DialSetting automatic_setting(const Config& config);
[[nodiscard]] bool is_relaxed(const DialSetting& setting);
/// Whether any of these membership views has ordered a relaxed level.
[[nodiscard]] bool was_relaxed(std::span<const Roster> history);

struct DialPosition {
  DialSetting setting;
  bool is_held = false;  ///< an operator has chosen it, and not given the dial back

  /// The change that the roster orders, if any. A rollback changes nothing.
  std::optional<DialChange> follow(const Roster& roster);
};

struct LevelRequest {
  std::optional<Level> level{};            ///< nothing: the run is to choose again
  std::optional<Side> table{};             ///< nothing: both
  std::optional<std::uint32_t> max_lag{};  ///< nothing: as it is
  friend bool operator==(const LevelRequest&, const LevelRequest&) = default;
};

/// OperatorRequest::level, such as "bounded items 3" or "auto both -", and back; nothing for other words.
[[nodiscard]] std::string encode_level_request(const LevelRequest& request);
[[nodiscard]] std::optional<LevelRequest> parse_level_request(std::string_view words);

/// The wish that those words are, without the request's name; or, where nothing is to change, the answer as of
/// run_keys::answer. `is_automatic`: the run's control is "auto". A run without a predictor passes `automatic`, whose
/// levels a request for "auto" restores.
[[nodiscard]] std::variant<DialWish, std::string> judge_level_request(std::string_view words,
                                                                      const DialPosition& position, bool is_automatic,
                                                                      const std::optional<DialSetting>& automatic = {});

}  // namespace concerto
