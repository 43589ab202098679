// Line breaks for help texts.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace concerto {

/// Breaks `text` at spaces into lines of at most `width` characters, and joins them with `line_break`. A word that is
/// longer than that gets a line of its own.
[[nodiscard]] std::string wrap_text(std::string_view text, std::size_t width, std::string_view line_break = "\n");

}  // namespace concerto
