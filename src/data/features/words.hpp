// Splits titles and descriptions into words. Models store these words, so the rules must not change.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace concerto {

/// The runs of letters and digits in lower case, without HTML tags and entities. Scripts that are written without
/// spaces give each pair of adjacent characters.
[[nodiscard]] std::vector<std::string> words_in_text(std::string_view text);

/// Like category_token, but it ignores the case of all letters, not only those of ASCII.
[[nodiscard]] std::string caseless_token(std::string_view text);

}  // namespace concerto
