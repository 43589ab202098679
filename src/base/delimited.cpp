// Quotes fields of delimited text (see delimited.hpp).
#include "base/delimited.hpp"

namespace concerto {

std::string delimited_field(std::string_view text, char separator) {
  const bool has_quote = separator == '\t' ? text.starts_with('"') : text.contains('"');
  const bool is_plain = !has_quote && text.find_first_of("\r\n") == std::string_view::npos && !text.contains(separator);
  if (is_plain) return std::string(text);
  std::string quoted = "\"";
  for (const char letter : text) quoted.append(letter == '"' ? 2 : 1, letter);
  return quoted + '"';
}

}  // namespace concerto
