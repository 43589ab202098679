// Levels as configurations, commands and reports spell them.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "concerto/node/dial.hpp"

namespace concerto {

/// "strong", "bounded", "eventual", and back; nothing for another word.
[[nodiscard]] std::string_view word_of_level(Level level) noexcept;
[[nodiscard]] std::optional<Level> level_of_word(std::string_view word) noexcept;
/// That word where it is true of both tables, else as describe().
[[nodiscard]] std::string name_of_setting(const DialSetting& setting);

}  // namespace concerto
