// One recursive descent parser reports the values of a text to visitors, which find the fields of JSON lines, convert
// the lines to rows, or flatten a value.
#include "table/bytes/json_lines.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <unordered_map>
#include <utility>

#include "concerto/base/error.hpp"

#include "table/bytes/line_chunks.hpp"
#include "table/layout/column_names.hpp"
#include "table/layout/sample.hpp"
#include "table/layout/unsupported_formats.hpp"
#include "table/text/lists.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {
namespace {

/// The number of nested objects whose fields become columns.
constexpr unsigned kMaxFieldDepth = 4;
constexpr unsigned kMaxLineDepth = 1024;

/// The position of a value in the parsed text.
struct NestedPlace {
  std::string path;         // See `NestedValue`.
  unsigned objects = 0;     // The number of objects around the value.
  unsigned arrays = 0;      // The number of arrays around the value. An array counts itself.
  std::size_t element = 0;  // The index in the outermost array.
  bool is_element = false;  // Whether the value is directly in an array.

  [[nodiscard]] bool is_field() const { return objects <= kMaxFieldDepth && arrays <= 1; }
  [[nodiscard]] bool is_inner_array() const { return objects <= kMaxFieldDepth && arrays == 2; }
  [[nodiscard]] std::string_view name() const { return std::string_view(path).substr(1); }
};

struct NestedScalar {
  std::string_view text;  // Empty for a null.
  bool is_bare = false;   // Whether it has no quotes.
};

/// Calls `visitor.on_scalar(place, scalar)` for each string, number and word, and `visitor.end_array(place, length)`
/// after the elements of each array. It skips an object or an array unless `visitor.wants(place)`. The functions return
/// false for malformed text.
template <class Visitor>
class NestedParser {
 public:
  NestedParser(Visitor& visitor, unsigned max_depth) : visitor_(visitor), max_depth_(max_depth) {}

  bool parse(std::string_view text) {
    rest_ = text;
    place_.path.clear();
    place_.objects = place_.arrays = 0;
    return take_value(false) && peek() == '\0' && rest_.empty();
  }

  bool parse_object(std::string_view text) { return trimmed(text).starts_with('{') && parse(text); }

 private:
  static bool is_blank(char letter) { return letter == ' ' || letter == '\t' || letter == '\r' || letter == '\n'; }

  char peek() {
    while (!rest_.empty() && is_blank(rest_.front())) rest_.remove_prefix(1);
    return rest_.empty() ? '\0' : rest_.front();
  }

  bool consume(char mark) {
    if (peek() != mark) return false;
    rest_.remove_prefix(1);
    return true;
  }

  bool take_string(char quote, std::string_view& text) {
    // Most strings are short and have no escapes, so that a loop finds their end sooner than two calls of memchr.
    constexpr std::size_t kShortLength = 16;
    for (std::size_t at = 0; at < std::min(rest_.size(), kShortLength) && rest_[at] != '\\'; ++at) {
      if (rest_[at] != quote) continue;
      text = {rest_.data(), at};
      rest_.remove_prefix(at + 1);
      return true;
    }
    unescaped_.clear();
    for (std::size_t end = rest_.find(quote); end != std::string_view::npos;) {
      text = rest_.substr(0, std::min(rest_.substr(0, end).find('\\'), end));
      rest_.remove_prefix(text.size());
      if (text.size() == end) {
        if (!unescaped_.empty()) text = unescaped_.append(text);
        rest_.remove_prefix(1);
        return true;
      }
      unescaped_ += text;
      const bool is_space = rest_[1] == 'n' || rest_[1] == 'r' || rest_[1] == 't' || rest_[1] == 'f';
      if (is_space) unescaped_ += ' ';
      const std::size_t escape = is_space ? 2 : append_unescaped(rest_, unescaped_);
      rest_.remove_prefix(escape);
      end = text.size() + escape > end ? rest_.find(quote) : end - text.size() - escape;
    }
    return false;
  }

  bool take_scalar(NestedScalar& value) {
    if (const char quote = peek(); quote == '"' || quote == '\'')
      return consume(quote) && take_string(quote, value.text);
    const auto ends_word = [](char letter) {
      return is_blank(letter) || letter == ',' || letter == ':' || letter == '[' || letter == ']' || letter == '{' ||
             letter == '}' || letter == '"' || letter == '\'';
    };
    const std::string_view word(rest_.begin(), std::ranges::find_if(rest_, ends_word));
    rest_.remove_prefix(word.size());
    if (word != "null" && word != "None") value = {word, true};
    return !word.empty();
  }

  /// Skips an object or an array, and checks only that its brackets and quotes are closed.
  bool skip_container() {
    std::size_t depth = 0;
    for (std::size_t at = 0; at < rest_.size(); ++at) {
      const char letter = rest_[at];
      if (letter == '"' || letter == '\'') {
        for (++at; at < rest_.size() && rest_[at] != letter; ++at) at += rest_[at] == '\\' ? 1 : 0;
      } else if (letter == '{' || letter == '[') {
        ++depth;
      } else if ((letter == '}' || letter == ']') && --depth == 0) {
        rest_.remove_prefix(at + 1);
        return true;
      }
    }
    return false;
  }

  // NOLINTBEGIN(misc-no-recursion): The depth is limited.
  bool take_value(bool is_element) {
    if (const char first = peek(); first == '{' || first == '[') {
      if (!place_.path.empty() && !visitor_.wants(place_)) return skip_container();
      if (place_.objects + place_.arrays >= max_depth_) return false;
      rest_.remove_prefix(1);
      return first == '[' ? take_elements() : consume('}') || take_members();
    }
    NestedScalar value;
    if (!take_scalar(value)) return false;
    place_.is_element = is_element;
    visitor_.on_scalar(place_, value);
    return true;
  }

  bool take_members() {
    const std::size_t outer = place_.path.size();
    const bool is_top = place_.objects++ + place_.arrays == 0;
    do {
      NestedScalar key;
      if (!take_scalar(key) || !consume(':')) return false;
      if (is_top || !key.text.starts_with('$')) (place_.path += '.') += trimmed(key.text);
      if (!take_value(false)) return false;
      place_.path.resize(outer);
    } while (consume(','));
    --place_.objects;
    return consume('}');
  }

  bool take_elements() {
    ++place_.arrays;
    std::size_t length = 0;
    for (; length == 0 ? peek() != ']' : consume(','); ++length) {
      if (place_.arrays == 1) place_.element = length;
      if (!take_value(true)) return false;
    }
    visitor_.end_array(place_, length);
    --place_.arrays;
    return consume(']');
  }
  // NOLINTEND(misc-no-recursion)

  Visitor& visitor_;
  unsigned max_depth_;
  std::string_view rest_;
  NestedPlace place_;
  std::string unescaped_;
};

struct Flattener {
  std::vector<NestedValue> values;
  std::array<std::string, kMaxNestingDepth + 1> lists;  // The unfinished list of each open array.

  static bool wants(const NestedPlace& /*place*/) { return true; }

  void on_scalar(const NestedPlace& place, NestedScalar value) {
    const std::string_view text = trimmed(value.text);
    if (!place.is_element) return values.push_back({place.path, std::string(text), value.is_bare});
    std::string& list = lists[place.arrays];
    list += list.empty() ? '[' : ',';
    if (value.is_bare) {
      list += text;
    } else {
      append_quoted(text, list);
    }
  }

  void end_array(const NestedPlace& place, std::size_t /*length*/) {
    if (std::string& list = lists[place.arrays]; !list.empty())
      values.push_back({place.path, std::exchange(list, {}) + ']'});
  }
};

/// Collects the fields of objects in the order in which they first occur.
struct JsonFieldFinder {
  std::vector<JsonField> fields;
  std::unordered_map<std::string, std::size_t> positions;

  static bool wants(const NestedPlace& /*place*/) { return true; }

  void on_scalar(const NestedPlace& place, NestedScalar /*value*/) {
    if (place.is_field()) add(place);
  }

  void end_array(const NestedPlace& place, std::size_t /*length*/) {
    if (place.is_inner_array()) add(place);
  }

  void add(const NestedPlace& place) {
    // Limit the number of fields, because an object that maps ids to values can have any number of keys. Fields beyond
    // a table's column limit could not be used anyway.
    constexpr std::size_t kMostFields = 10'001;
    constexpr std::size_t kMostWithLists = 1000;
    const bool is_list = place.arrays > 0;
    if (const auto known = positions.find(place.path); known != positions.end()) {
      fields[known->second].is_list |= is_list;
    } else if (fields.size() < (is_list ? kMostWithLists : kMostFields)) {
      positions.emplace(place.path, fields.size());
      fields.push_back({std::string(place.name()), true, is_list});
    }
  }
};

/// Converts objects to rows of tab-separated cells.
class JsonRowWriter {
 public:
  JsonRowWriter(const std::vector<JsonField>& fields, std::string file)
      : columns_(fields.size()), file_(std::move(file)) {
    for (std::size_t column = 0; column < columns_; ++column) {
      if (fields[column].is_wanted) cells_.push_back({fields[column], column});
    }
  }

  /// See `ConvertLine`.
  void convert(std::string_view line, std::uint64_t number, std::string& text) {
    if (is_ignorable_json_line(line)) return;
    for (Cell& cell : cells_) {
      cell.text.clear();
      cell.elements = 0;
    }
    if (!parser_.parse_object(line) || has_unknown_word_) reject_json_line(line, place(file_, number + 1, 0));
    if (!unexpected_list_.empty()) {
      throw Error(ErrorCode::kBadInput,
                  quote(unexpected_list_) +
                      " is a list here, but not in the first lines of the file; write it as a list in every line",
                  place(file_, number + 1, 0));
    }
    // Control characters other than whitespace are kept, so that the parser can reject them as invalid ids.
    const auto is_whitespace = [](char letter) { return letter >= '\t' && letter <= '\r'; };
    std::size_t column = 0;
    for (Cell& cell : cells_) {
      std::ranges::replace_if(cell.text, is_whitespace, ' ');
      for (; column < cell.column; ++column) text += '\t';
      text += cell.text;
    }
    text.append(columns_ - 1 - column, '\t');
  }

  [[nodiscard]] bool wants(const NestedPlace& place) const {
    return std::ranges::any_of(cells_, [&](const Cell& cell) { return cell.field.name.starts_with(place.name()); });
  }

  void on_scalar(const NestedPlace& place, NestedScalar value) {
    Cell* const cell = place.is_field() ? find_cell(place) : nullptr;
    if (cell == nullptr) return;
    // Numbers are validated later, like any other cell. Python writes NaN and Infinity, which are not valid JSON.
    const bool is_word = value.is_bare && value.text.front() > '9';
    if (is_word && !is_in_word_list(value.text, "true false NaN Infinity")) has_unknown_word_ = true;
    if (place.arrays == 0) {
      cell->text = value.text;
    } else if (begin_element(*cell, place)) {
      append_quoted(value.text, cell->text);
    }
  }

  void end_array(const NestedPlace& place, std::size_t length) {
    Cell* const outer = place.is_inner_array() ? find_cell(place) : nullptr;
    if (outer != nullptr && begin_element(*outer, place)) outer->text += "[]";
    const std::string_view path = place.name();
    for (Cell& list : cells_) {
      const std::string& name = list.field.name;
      const bool is_within = name.starts_with(path) && (name.size() == path.size() || name[path.size()] == '.');
      if (!place.is_field() || !list.field.is_list || !is_within) continue;
      pad_list(list, length);
      if (length == 0) list.text = "[";
      list.text += ']';
    }
  }

 private:
  struct Cell {
    JsonField field;
    std::size_t column;
    std::string text{};
    std::size_t elements = 0;
  };

  Cell* find_cell(const NestedPlace& place) {
    const std::string_view name = place.name();
    const auto cell = std::ranges::find_if(cells_, [name](const Cell& one) { return one.field.name == name; });
    return cell == cells_.end() ? nullptr : &*cell;
  }

  /// Adds an empty element for each object of an array that lacked the field, so that its lists stay parallel.
  static void pad_list(Cell& list, std::size_t length) {
    for (; list.elements < length; ++list.elements) list.text += list.elements == 0 ? R"(["")" : R"(,"")";
  }

  /// Returns whether the element at `place` is to be appended to `list`.
  bool begin_element(Cell& list, const NestedPlace& place) {
    if (!list.field.is_list) unexpected_list_ = list.field.name;
    if (list.elements > place.element) return false;
    pad_list(list, place.element);
    list.text += list.elements++ == 0 ? '[' : ',';
    return true;
  }

  std::size_t columns_;
  std::string file_;
  std::vector<Cell> cells_;  // One for each wanted field.
  std::string unexpected_list_;
  bool has_unknown_word_ = false;
  NestedParser<JsonRowWriter> parser_{*this, kMaxLineDepth};
};

}  // namespace

bool is_ignorable_json_line(std::string_view line) {
  return line.find_first_not_of(" \t\r") == std::string_view::npos || line.starts_with("//") || is_comment_line(line);
}

bool is_json_lines(std::string_view text, const std::filesystem::path& file) {
  for (std::string_view rest = text; !rest.empty() && is_ignorable_json_line(take_first_line(rest));) text = rest;
  const std::size_t begin = std::min(text.find_first_not_of(" \t\r\n"), text.size());
  const std::size_t next = std::min(text.find_first_not_of(" \t\r\n", begin + 1), text.size());
  const std::string_view first = text.substr(begin, 1);
  const std::string_view second = text.substr(next, 1);
  if (first == "[" && second == "{") {
    reject_with_command(file, "file is one JSON array, but one object per line is required; convert it with",
                        "jq -c '.[]' FILE > FILE.jsonl");
  }
  if (first == "{" && (second == "'" || text.substr(next, 2) == "u'")) {
    reject_with_command(file, "file contains Python dict literals, not JSON; convert it with",
                        "python3 -c 'import ast, json, sys; [print(json.dumps(ast.literal_eval(line))) for line in "
                        "sys.stdin]' < FILE > FILE.jsonl");
  }
  return first == "{" && (second == "\"" || second == "}");
}

void reject_json_line(std::string_view line, const std::string& where) {
  throw Error(ErrorCode::kBadInput,
              "line is not a single complete JSON object: " + quote(line) +
                  "; use `jq -c . FILE > LINES` to write one object per line",
              where);
}

std::vector<JsonField> json_fields(std::string_view text) {
  JsonFieldFinder finder;
  NestedParser parser(finder, kMaxLineDepth);
  while (!text.empty())
    parser.parse_object(take_first_line(text));  // Errors are reported when the line is actually read.
  return std::move(finder.fields);
}

std::string json_rows(std::string_view text, const std::vector<JsonField>& fields) {
  JsonRowWriter writer(fields, {});
  std::string rows;
  try {
    for (; !text.empty() && !fields.empty(); rows += '\n') writer.convert(take_first_line(text), 0, rows);
  } catch (const Error&) {
    // The last line may be truncated. Errors in other lines are reported when they are actually read.
  }
  return rows;
}

std::unique_ptr<ByteSource> convert_json_lines(std::unique_ptr<ByteSource> text, const std::vector<JsonField>& fields,
                                               const std::string& file) {
  return convert_lines(std::move(text), {file, Delimiter::kTab, LineLimit::k64MiB},
                       std::bind_front(&JsonRowWriter::convert, std::make_shared<JsonRowWriter>(fields, file)));
}

std::optional<std::vector<NestedValue>> flatten_nested(std::string_view text) {
  Flattener flattener;
  if (!NestedParser(flattener, kMaxNestingDepth).parse(text)) return std::nullopt;
  return std::move(flattener.values);
}

}  // namespace concerto::data
