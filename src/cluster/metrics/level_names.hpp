// The names of the consistency levels, as used in configurations, commands and reports.
#pragma once

#include <array>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/control/dial.hpp"

namespace concerto {

/// Returns "strong", "bounded" or "eventual".
[[nodiscard]] inline std::string_view level_to_string(Level level) noexcept {
  constexpr std::array kWords{"strong", "bounded", "eventual"};
  return kWords[static_cast<std::size_t>(level)];
}

/// Returns the level with this name, or nullopt if there is none.
[[nodiscard]] inline std::optional<Level> level_from_string(std::string_view word) noexcept {
  for (const Level level : {Level::kStrong, Level::kBounded, Level::kEventual}) {
    if (word == level_to_string(level)) return level;
  }
  return std::nullopt;
}

/// Returns the name of the level if both matrices have the same one, and `describe(setting)` otherwise.
[[nodiscard]] inline std::string level_setting_name(const DialSetting& setting) {
  const Level level = setting.levels[0].level;
  return level == setting.levels[1].level ? std::string(level_to_string(level)) : describe(setting);
}

}  // namespace concerto
