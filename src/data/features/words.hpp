// Splits titles and descriptions into words. Models store these words, so the rules must not change.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace concerto {

/// Returns the runs of letters and digits in lower case, skipping HTML tags and entities. For a run in a script that is
/// written without spaces, returns its first character and each pair of adjacent characters instead.
[[nodiscard]] std::vector<std::string> words_in_text(std::string_view text);

/// Returns `category_token(text)` with the case of all Unicode letters folded, not only that of ASCII letters.
[[nodiscard]] std::string caseless_token(std::string_view text);

}  // namespace concerto
