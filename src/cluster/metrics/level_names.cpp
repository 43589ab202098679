// Converts between consistency levels and their names.
#include "cluster/metrics/level_names.hpp"

#include <array>
#include <cstddef>

namespace concerto {

std::string_view level_to_string(Level level) noexcept {
  constexpr std::array kWords{"strong", "bounded", "eventual"};
  return kWords[static_cast<std::size_t>(level)];
}

std::optional<Level> level_from_string(std::string_view word) noexcept {
  for (const Level level : {Level::kStrong, Level::kBounded, Level::kEventual}) {
    if (word == level_to_string(level)) return level;
  }
  return std::nullopt;
}

std::string level_setting_name(const DialSetting& setting) {
  const Level level = setting.levels[0].level;
  return level == setting.levels[1].level ? std::string(level_to_string(level)) : describe(setting);
}

}  // namespace concerto
