// Converts between consistency levels and their names.
#include "cluster/metrics/level_words.hpp"

#include <array>
#include <cstddef>

namespace concerto {

std::string_view word_of_level(Level level) noexcept {
  constexpr std::array kWords{"strong", "bounded", "eventual"};
  return kWords[static_cast<std::size_t>(level)];
}

std::optional<Level> level_of_word(std::string_view word) noexcept {
  for (const Level level : {Level::kStrong, Level::kBounded, Level::kEventual}) {
    if (word == word_of_level(level)) return level;
  }
  return std::nullopt;
}

std::string name_of_setting(const DialSetting& setting) {
  const Level level = setting.levels[0].level;
  return level == setting.levels[1].level ? std::string(word_of_level(level)) : describe(setting);
}

}  // namespace concerto
