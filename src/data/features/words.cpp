// See words.hpp.
#include "data/features/words.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <memory>
#include <utility>

#include <utf8proc.h>

#include "data/features/cells.hpp"
#include "table/text/ids.hpp"

namespace concerto {
namespace {

/// Returns the length of the HTML tag or entity at the start of `text`, or 0 if there is none.
std::size_t markup_length(std::string_view text) {
  if (text.size() < 3 || (text[0] != '<' && text[0] != '&')) return 0;
  const bool is_tag = text[0] == '<';
  if (is_tag && text[1] < 'A' && text[1] != '/' && text[1] != '!') return 0;
  const std::size_t end = text.find_first_of(is_tag ? "<>" : "&; ", 1);
  return end != std::string_view::npos && text[end] == (is_tag ? '>' : ';') ? end + 1 : 0;
}

/// Returns whether a code point is in a script that has no spaces between words (Thai, Lao, Japanese or Chinese).
bool is_unspaced_script(utf8proc_int32_t code) {
  return (code >= 0x0e00 && code < 0x0f00) || (code >= 0x3040 && code < 0xa000);
}

}  // namespace

std::vector<std::string> words_in_text(std::string_view text) {
  std::vector<std::string> words;
  std::string composed;
  std::string unspaced;  // The previous character, if it is in a script without spaces.
  bool is_in_word = false;
  for (text = data::normalize_id(text, composed); !text.empty();) {
    utf8proc_int32_t code = 0;
    const auto length =
        utf8proc_iterate(reinterpret_cast<const utf8proc_uint8_t*>(text.data()), std::ssize(text), &code);
    text.remove_prefix(std::max(markup_length(text), length > 0 ? static_cast<std::size_t>(length) : 1));
    if (const auto kind = utf8proc_category(code); kind < UTF8PROC_CATEGORY_LU || kind > UTF8PROC_CATEGORY_NO) {
      is_in_word = false;
      unspaced.clear();
      continue;
    }
    std::array<utf8proc_uint8_t, 4> bytes{};
    const std::string letter(bytes.begin(), bytes.begin() + utf8proc_encode_char(utf8proc_tolower(code), bytes.data()));
    if (is_unspaced_script(code)) {
      words.push_back(std::exchange(unspaced, letter) + letter);
    } else {
      (is_in_word ? words.back() : words.emplace_back()) += letter;
      unspaced.clear();
    }
    is_in_word = unspaced.empty();
  }
  return words;
}

std::string caseless_token(std::string_view text) {
  std::string scratch;
  std::string token(category_token(text, scratch));
  if (std::ranges::all_of(token, [](unsigned char letter) { return letter < 0x80; })) return token;
  const std::unique_ptr<utf8proc_uint8_t, void (*)(void*)> folded(
      utf8proc_NFKC_Casefold(reinterpret_cast<const utf8proc_uint8_t*>(token.c_str())), std::free);
  return folded ? reinterpret_cast<const char*>(folded.get()) : token;
}

}  // namespace concerto
