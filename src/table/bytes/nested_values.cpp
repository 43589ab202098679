// A recursive descent parser for nested values (see nested_values.hpp). Its functions return false for malformed text.
#include "table/bytes/nested_values.hpp"

#include <algorithm>
#include <utility>

#include "table/text/lists.hpp"

namespace concerto::data {
namespace {

class NestedParser {
 public:
  explicit NestedParser(std::string_view text) : rest_(text) {}

  std::optional<std::vector<NestedValue>> parse() && {
    if (!take_value("", 0) || peek() != '\0' || !rest_.empty()) return std::nullopt;
    return std::move(values_);
  }

 private:
  char peek() {
    rest_.remove_prefix(std::min(rest_.find_first_not_of(" \t\r\n"), rest_.size()));
    return rest_.empty() ? '\0' : rest_.front();
  }

  bool consume_char(char mark) {
    if (peek() != mark) return false;
    rest_.remove_prefix(1);
    return true;
  }

  bool take_string(char quote, std::string& text) {
    while (!rest_.empty() && rest_.front() != quote) {
      const bool is_blank = rest_.starts_with("\\n") || rest_.starts_with("\\r") || rest_.starts_with("\\t");
      if (is_blank) text += ' ';
      rest_.remove_prefix(is_blank ? 2 : append_unescaped(rest_, text));
    }
    text.erase(text.find_last_not_of(' ') + 1).erase(0, text.find_first_not_of(' '));
    return consume_char(quote);
  }

  bool take_scalar(NestedValue& value) {
    if (consume_char('"')) return take_string('"', value.text);
    if (consume_char('\'')) return take_string('\'', value.text);
    const std::string_view word = rest_.substr(0, rest_.find_first_of(",:[]{}\"' \t\r\n"));
    rest_.remove_prefix(word.size());
    if (word == "null" || word == "None") return true;
    value.text = word;
    value.is_bare = true;
    return !word.empty();
  }

  bool take_value(const std::string& path, unsigned depth) {
    if (consume_char('{')) return depth < kMaxNestingDepth && (consume_char('}') || take_members(path, depth + 1));
    if (consume_char('[')) return depth < kMaxNestingDepth && (consume_char(']') || take_elements(path, depth + 1));
    return take_scalar(values_.emplace_back(NestedValue{path, {}}));
  }

  bool take_members(const std::string& path, unsigned depth) {
    do {
      NestedValue key;
      if (!take_scalar(key) || !consume_char(':')) return false;
      if (!take_value(depth > 1 && key.text.starts_with('$') ? path : path + '.' + key.text, depth)) return false;
    } while (consume_char(','));
    return consume_char('}');
  }

  bool take_elements(const std::string& path, unsigned depth) {
    std::string list;
    do {
      NestedValue element;
      const bool is_nested = peek() == '{' || peek() == '[';
      if (!(is_nested ? take_value(path, depth) : take_scalar(element))) return false;
      if (!is_nested) append_element(element, list);
    } while (consume_char(','));
    if (!list.empty()) values_.push_back({path, list + ']'});
    return consume_char(']');
  }

  static void append_element(const NestedValue& element, std::string& list) {
    list += list.empty() ? '[' : ',';
    if (!element.is_bare) list += '"';
    for (const char letter : element.text) {
      if (letter == '"' || letter == '\\') list += '\\';
      list += letter;
    }
    if (!element.is_bare) list += '"';
  }

  std::string_view rest_;
  std::vector<NestedValue> values_;
};

}  // namespace

std::optional<std::vector<NestedValue>> flatten_nested(std::string_view text) {
  return NestedParser(text).parse();
}

}  // namespace concerto::data
