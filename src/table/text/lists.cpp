// Splits and recognizes lists. See lists.hpp.
#include "table/text/lists.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>
#include <set>

#include <utf8proc.h>

#include "table/text/missing.hpp"
#include "table/text/parse_number.hpp"
#include "table/text/values.hpp"

namespace concerto::data {
namespace {

constexpr std::string_view kListBlanks = " \t\r\n";

void skip_list_blanks(std::string_view& text) noexcept {
  text.remove_prefix(std::min(text.find_first_not_of(kListBlanks), text.size()));
}

char closing_bracket(char opening) noexcept {
  if (opening == '[') return ']';
  if (opening == '{') return '}';
  return opening == '(' ? ')' : '\0';
}

/// Removes the lines that pandas prints around an array, namely its type above the elements, and its length or
/// categories below them.
std::string_view without_pandas_lines(std::string_view field) noexcept {
  const std::size_t end = field.find('\n');
  if (end == std::string_view::npos) return field;
  if (field.starts_with('<') && field.find("Array>") < end) field.remove_prefix(end + 1);
  field = field.substr(0, std::min(field.find("\nLength: "), field.find("\nCategories (")));
  return field.substr(0, field.find_last_not_of('\r') + 1);
}

/// Returns the text between the brackets of a list, or nullopt if `field` is not a list. Also accepts R's c(10, 11) and
/// Python's empty set().
std::optional<std::string_view> list_contents(std::string_view field) noexcept {
  if (field == "set()") return std::string_view();
  field = without_pandas_lines(field);
  if (field.starts_with("c(")) field.remove_prefix(1);
  if (field.size() < 2 || closing_bracket(field.front()) == '\0' || field.back() != closing_bracket(field.front())) {
    return std::nullopt;
  }
  return field.substr(1, field.size() - 2);
}

/// Removes a wrapper such as "np.int64(" from the start of `text`, and returns whether there was one. NumPy 2 prints
/// its scalars in this way, and pandas its timestamps.
bool take_numpy_type(std::string_view& text) noexcept {
  if (!text.starts_with("np.") && !text.starts_with("Timestamp('")) return false;
  const std::size_t end = text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_", 3);
  if (end == std::string_view::npos || text[end] != '(') return false;
  text.remove_prefix(end + 1);
  return true;
}

/// Parses an escape such as \u00e9 at the start of `text`, with the given prefix and number of hex digits, and returns
/// its code.
std::optional<std::int32_t> escaped_code(std::string_view text, std::string_view prefix, std::size_t digits) noexcept {
  if (!text.starts_with(prefix) || text.size() < prefix.size() + digits) return std::nullopt;
  const char* const begin = text.data() + prefix.size();
  std::uint16_t code = 0;
  if (std::from_chars(begin, begin + digits, code, 16).ptr != begin + digits) return std::nullopt;
  return code;
}

/// Returns the position of the bracket that closes the one at `begin`, or npos. The search stops at a tab, which lists
/// do not contain.
std::size_t end_of_list(std::string_view line, std::size_t begin) noexcept {
  std::size_t depth = 0;
  for (std::size_t at = begin; at < line.size() && line[at] != '\t'; ++at) {
    if (line[at] == line[begin]) ++depth;
    if (line[at] == closing_bracket(line[begin]) && --depth == 0) return at;
  }
  return std::string_view::npos;
}

}  // namespace

std::size_t append_unescaped(std::string_view text, std::string& into) {
  const bool is_escape = text.size() > 1 && text[0] == '\\';
  if (is_escape && std::string_view(R"(\"'/)").contains(text[1])) {
    into += text[1];
    return 2;
  }
  const auto wide = escaped_code(text, R"(\u)", 4);
  const auto narrow = escaped_code(text, R"(\x)", 2);
  std::int32_t code = wide.value_or(narrow.value_or(-1));
  std::size_t length = wide ? 6 : 4;
  if (code >= 0xd800 && code < 0xdc00) {  // The first half of a surrogate pair.
    const std::int32_t low = escaped_code(text.substr(length), R"(\u)", 4).value_or(0);
    code = low >= 0xdc00 && low < 0xe000 ? 0x10000 + (code - 0xd800) * 0x400 + (low - 0xdc00) : -1;
    length *= 2;
  }
  if (!utf8proc_codepoint_valid(code)) {
    into += text[0];
    return 1;
  }
  std::array<utf8proc_uint8_t, 4> bytes{};
  into.append(bytes.begin(), bytes.begin() + utf8proc_encode_char(code, bytes.data()));
  return length;
}

void append_quoted(std::string_view text, std::string& into) {
  into += '"';
  for (const char letter : text) {
    if (letter == '"' || letter == '\\') into += '\\';
    into += letter;
  }
  into += '"';
}

// Consumes a quoted element from `rest`. Returns false, and consumes nothing, if the quote is not closed.
bool ListSplitter::take_quoted(std::string_view& rest) {
  const std::size_t begin = unquoted_.size();
  for (std::size_t at = 1; at < rest.size(); at += append_unescaped(rest.substr(at), unquoted_)) {
    if (rest[at] == rest.front()) {
      elements_.push_back(std::string_view(unquoted_).substr(begin));
      rest.remove_prefix(at + 1);
      return true;
    }
  }
  unquoted_.resize(begin);
  return false;
}

// Consumes one element from `rest`. Returns false if the element shows that the list is nested.
bool ListSplitter::take_element(std::string_view& rest, std::string_view separators) {
  const bool has_type = take_numpy_type(rest);
  if (rest.starts_with("u'")) rest.remove_prefix(1);  // A Unicode string of Python 2.
  const bool is_quoted = (rest.starts_with('"') || rest.starts_with('\'')) && take_quoted(rest);
  if (!is_quoted) {
    std::string_view text = rest.substr(0, rest.find_first_of(has_type ? std::string_view(")") : separators));
    rest.remove_prefix(text.size());
    text = text.substr(0, text.find_last_not_of(kListBlanks) + 1);
    // NumPy writes 15.0 as "15.".
    if (text.ends_with('.') && is_digits(text.substr(0, text.size() - 1))) text.remove_suffix(1);
    const bool is_tuple = text.starts_with('(') && !text.contains(')');
    const std::size_t colon = text.find(": ");
    const bool is_pair =
        colon != std::string_view::npos && is_number(text.substr(0, colon)) && is_number(text.substr(colon + 2));
    if (text.starts_with('[') || text.starts_with('{') || is_tuple || is_pair) {
      kind_ = ListKind::kNested;
      return false;
    }
    if (text == "...") {
      kind_ = ListKind::kAbbreviated;
    } else if (!is_number(text) && (text.empty() || cell_kind(text) == CellKind::kData)) {
      is_certain_ = false;
    }
    elements_.push_back(text);
  }
  if (has_type && rest.starts_with(')')) rest.remove_prefix(1);
  if (!is_quoted || !rest.starts_with(':')) return true;
  kind_ = ListKind::kNested;
  return false;
}

// Splits `rest` into elements. Returns false if they are not separated by `separators`.
bool ListSplitter::take_all(std::string_view rest, std::string_view separators) {
  elements_.clear();
  unquoted_.clear();
  kind_ = ListKind::kFlat;
  is_certain_ = true;
  const bool has_commas = separators == ",";
  for (skip_list_blanks(rest); !rest.empty(); skip_list_blanks(rest)) {
    if (!take_element(rest, separators)) return true;
    if (!has_commas) continue;
    skip_list_blanks(rest);
    if (rest.empty()) break;
    if (rest.front() != ',') return false;
    rest.remove_prefix(1);
  }
  return true;
}

ListKind ListSplitter::split(std::string_view field) {
  const std::optional<std::string_view> contents = list_contents(field);
  if (contents) {
    unquoted_.reserve(field.size());  // Elements point into it, so it must not reallocate later.
    const bool has_commas = take_all(*contents, ",");
    if (has_commas && (is_certain_ || elements_.size() > 1)) return kind_;
    // NumPy separates elements by spaces. Words without quotes, as in [Bonus Track], are one element.
    if (take_all(*contents, kListBlanks) && is_certain_) return kind_;
    if (has_commas && take_all(*contents, ",")) return kind_;
  }
  elements_.clear();
  is_certain_ = false;
  return ListKind::kNone;
}

void ListSplitter::split_at(std::string_view field, char mark) {
  elements_.clear();
  for (std::size_t begin = 0, end = 0; end != std::string_view::npos; begin = end + 1) {
    end = field.find(mark, begin);
    if (const std::string_view part = trimmed(field.substr(begin, end - begin)); !part.empty())
      elements_.push_back(part);
  }
}

ListKind ListSplitter::split_in_list_column(std::string_view field, char mark) {
  if (mark != '\0') {
    split_at(field, mark);
    return elements_.empty() ? ListKind::kNone : ListKind::kFlat;
  }
  if (const ListKind kind = split(field); kind != ListKind::kNone) return kind;
  const std::size_t first = field.find_first_of(",;| ");
  if (first == std::string_view::npos) return ListKind::kNone;
  if (field.starts_with('[') || field.starts_with('{')) {
    const bool is_cut = !field.contains(closing_bracket(field.front()));
    return is_cut ? ListKind::kAbbreviated : ListKind::kNone;
  }
  for (std::string_view rest = field; !rest.empty(); skip_list_blanks(rest)) {
    elements_.push_back(rest.substr(0, rest.find(field[first])));
    if (parse_float(elements_.back()).kind == NumberKind::kNotANumber) {
      elements_.clear();
      return ListKind::kNone;
    }
    rest.remove_prefix(std::min(elements_.back().size() + 1, rest.size()));
  }
  return ListKind::kFlat;
}

bool is_unbracketed_list_column(const std::vector<Fields>& lines, unsigned column, std::string_view name) {
  const bool is_plural = name.ends_with('s') || name.ends_with("list") || name.ends_with("seq") || name == "history";
  ListSplitter list;
  std::set<std::size_t> lengths;
  bool may_be_thousands = true;
  for (const Fields& fields : lines) {
    if (cell_kind(cell_at(fields, column)) != CellKind::kData) continue;
    const std::string_view field = fields[column];
    if (parse_float(field).kind != NumberKind::kNotANumber) {
      lengths.insert(1);
      continue;
    }
    const bool has_spaces_only = field.find_first_of(",;|") == std::string_view::npos;
    if (closing_bracket(field.front()) != '\0' || (has_spaces_only && !is_plural)) return false;
    if (list.split_in_list_column(field) != ListKind::kFlat || list.elements().empty()) return false;
    lengths.insert(list.elements().size());
    const auto is_group = [](std::string_view element) { return element.size() == 3; };
    may_be_thousands = may_be_thousands && list.elements().front().size() <= 3 &&
                       std::all_of(list.elements().begin() + 1, list.elements().end(), is_group);
  }
  // Require varying lengths and some list of three or more elements, because "3,5" could be one number with a decimal
  // comma. Unless the column name is a plural, also rule out thousands separators, as in "1,234,567".
  return lengths.size() > 1 && *lengths.rbegin() > 2 && (is_plural || !may_be_thousands);
}

bool is_list_column(const std::vector<Fields>& lines, unsigned column) {
  ListSplitter list;
  std::size_t filled = 0;
  std::size_t lists = 0;
  std::size_t numbers = 0;
  bool has_evidence = false;
  bool has_parentheses = false;
  std::set<std::size_t> lengths;
  for (const Fields& fields : lines) {
    if (cell_kind(cell_at(fields, column)) != CellKind::kData) continue;
    ++filled;
    if (list.split(fields[column]) == ListKind::kNone) {
      numbers += is_number(fields[column]) ? 1 : 0;
      continue;
    }
    ++lists;
    lengths.insert(list.elements().size());
    has_evidence = has_evidence || list.is_certain() || list.elements().size() > 1;
    has_parentheses = has_parentheses || fields[column].starts_with('(');
  }
  // Tuples that all have the same length are composite keys, such as coordinates.
  if (!has_evidence || (has_parentheses && lengths.size() < 2)) return false;
  return 2 * lists > filled || lists + numbers == filled;
}

bool mask_lists(std::string_view line, std::string& masked) {
  constexpr std::string_view kAround = ",;|:\t \r";
  masked = line;
  bool has_list = false;
  bool is_in_quotes = false;
  ListSplitter list;
  for (std::size_t at = 0; at < line.size(); ++at) {
    if (line[at] == '"' && (at == 0 || line[at - 1] != '\\')) is_in_quotes = !is_in_quotes;
    if (is_in_quotes || (line[at] != '[' && line[at] != '{')) continue;
    if (at > 0 && !kAround.contains(line[at - 1])) continue;
    const std::size_t end = end_of_list(line, at);
    if (end == std::string_view::npos) break;
    const bool is_field = end + 1 == line.size() || kAround.contains(line[end + 1]);
    const ListKind kind = is_field ? list.split(line.substr(at, end + 1 - at)) : ListKind::kNone;
    const bool has_several = kind == ListKind::kNested || list.elements().size() > 1;
    if (kind != ListKind::kNone && (has_several || list.is_certain())) {
      masked.replace(at + 1, end - at - 1, end - at - 1, 'x');
      has_list = has_list || has_several;
    }
    at = end;
  }
  return has_list;
}

QuoteFacts split_around_lists(std::string_view line, Delimiter delimiter, Fields& fields, std::string& scratch) {
  mask_lists(line, scratch);
  const QuoteFacts facts = split_fields(scratch, delimiter, fields);
  for (std::string_view& field : fields) {
    field = line.substr(static_cast<std::size_t>(field.data() - scratch.data()), field.size());
  }
  return facts;
}

}  // namespace concerto::data
