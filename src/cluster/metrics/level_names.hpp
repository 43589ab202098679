// The names of the consistency levels, as used in configurations, commands and reports.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "concerto/node/dial.hpp"

namespace concerto {

/// Converts a level to "strong", "bounded" or "eventual", and back. Any other name gives nullopt.
[[nodiscard]] std::string_view level_to_string(Level level) noexcept;
[[nodiscard]] std::optional<Level> level_from_string(std::string_view word) noexcept;
/// Returns the name of the level if both matrices have the same one, and `describe(setting)` otherwise.
[[nodiscard]] std::string level_setting_name(const DialSetting& setting);

}  // namespace concerto
