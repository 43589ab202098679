// Reads JSON objects with simdjson's On-Demand parser, which fully parses only the requested fields.
#include "table/bytes/json_lines.hpp"

#include <algorithm>
#include <cstring>
#include <limits>
#include <unordered_map>
#include <utility>

#include <simdjson.h>

#include "concerto/base/error.hpp"

#include "table/layout/sample.hpp"
#include "table/layout/unsupported_formats.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {
namespace {

namespace json = simdjson::ondemand;

constexpr std::size_t kJsonBlockBytes = std::size_t{1} << 18U;
constexpr std::size_t kMaxJsonLineBytes = std::size_t{1} << 26U;
constexpr unsigned kMaxJsonDepth = 4;

/// Sets `text` to the text of a string, number or boolean, or to an empty string for null. Numbers are not validated
/// here, but later like any other field.
simdjson::error_code json_scalar_text(json::value& value, json::json_type type, std::string_view& text) {
  text = {};
  if (type == json::json_type::null) {
    bool is_null = false;
    if (const auto error = value.is_null().get(is_null)) return error;
    return is_null ? simdjson::SUCCESS : simdjson::N_ATOM_ERROR;
  }
  if (type == json::json_type::string) return value.get_string().get(text);
  if (type == json::json_type::boolean) {
    bool is_true = false;
    if (const auto error = value.get_bool().get(is_true)) return error;
    text = is_true ? "true" : "false";
    return simdjson::SUCCESS;
  }
  text = value.raw_json_token();
  text = text.substr(0, text.find_last_not_of(" \t\r\n") + 1);
  return simdjson::SUCCESS;
}

/// The element index of a value that is not in an array.
constexpr std::size_t kNoElement = std::numeric_limits<std::size_t>::max();

/// Walks through the values of one object. For each path for which `visitor.wants(path)` holds, it calls
/// `visitor.on_scalar(path, text, element)` for a scalar, `visitor.on_nested_array(path, element)` for an array within
/// an array, and `visitor.end_array(path, length)` after the elements of an array.
template <class Visitor>
class JsonWalk {
 public:
  JsonWalk(std::string& path, Visitor& visitor) : path_(path), visitor_(visitor) {}

  simdjson::error_code walk_object(json::object& object, unsigned depth, std::size_t element) {
    const std::size_t outer = path_.size();
    for (auto field : object) {
      std::string_view key;
      if (const auto error = field.unescaped_key().get(key)) return error;
      if (depth == 1 || !key.starts_with('$')) {
        if (depth > 1) path_ += '.';
        path_ += key;
      }
      if (visitor_.wants(path_)) {
        json::value value;
        if (const auto error = field.value().get(value)) return error;
        if (const auto error = walk_value(value, depth, element)) return error;
      }
      path_.resize(outer);
    }
    return simdjson::SUCCESS;
  }

 private:
  simdjson::error_code walk_value(json::value& value, unsigned depth, std::size_t element) {
    json::json_type type = json::json_type::null;
    std::string_view text;
    if (const auto error = value.type().get(type)) {
      // Python writes NaN and Infinity, which are not valid JSON. Treat them like the same words in a CSV file.
      if (json_scalar_text(value, json::json_type::number, text) != simdjson::SUCCESS) return error;
      if (text != "NaN" && text != "Infinity") return error;
    } else if (type == json::json_type::object) {
      if (depth >= kMaxJsonDepth) return simdjson::SUCCESS;
      json::object inner;
      if (const auto failure = value.get_object().get(inner)) return failure;
      return walk_object(inner, depth + 1, element);
    } else if (type == json::json_type::array) {
      if (element == kNoElement) return walk_array(value, depth);
      visitor_.on_nested_array(path_, element);
      return simdjson::SUCCESS;
    } else if (const auto failure = json_scalar_text(value, type, text)) {
      return failure;
    }
    visitor_.on_scalar(path_, text, element);
    return simdjson::SUCCESS;
  }

  simdjson::error_code walk_array(json::value& value, unsigned depth) {
    json::array array;
    if (const auto error = value.get_array().get(array)) return error;
    std::size_t length = 0;
    for (auto element : array) {
      json::value inner;
      if (const auto error = element.get(inner)) return error;
      if (const auto error = walk_value(inner, depth, length++)) return error;
    }
    visitor_.end_array(path_, length);
    return simdjson::SUCCESS;
  }

  std::string& path_;
  Visitor& visitor_;
};

/// Parses `line` as one object, and passes its values to `visitor`. Returns false if it is malformed. `capacity` is the
/// number of readable bytes from the start of the line, including padding.
template <class Visitor>
bool read_object(json::parser& parser, std::string_view line, std::size_t capacity, std::string& path,
                 Visitor& visitor) {
  json::document document;
  json::object object;
  if (parser.iterate(line.data(), line.size(), capacity).get(document) != simdjson::SUCCESS) return false;
  if (document.get_object().get(object) != simdjson::SUCCESS) return false;
  path.clear();
  if (JsonWalk<Visitor>(path, visitor).walk_object(object, 1, kNoElement) != simdjson::SUCCESS) return false;
  return document.current_location().error() == simdjson::OUT_OF_BOUNDS;  // Nothing may follow the object.
}

/// Collects the fields of objects in the order in which they first occur.
class JsonFieldFinder {
 public:
  static bool wants(const std::string& /*path*/) { return true; }
  void on_scalar(const std::string& path, std::string_view /*text*/, std::size_t element) { add(path, element); }
  void on_nested_array(const std::string& path, std::size_t element) { add(path, element); }
  static void end_array(const std::string& /*path*/, std::size_t /*length*/) {}
  std::vector<JsonField> take_fields() { return std::move(fields_); }

 private:
  void add(const std::string& path, std::size_t element) {
    // Limit the number of fields, because an object that maps ids to values can have any number of keys. Fields beyond
    // a table's column limit could not be used anyway.
    constexpr std::size_t kMostFields = 10'001;
    constexpr std::size_t kMostWithLists = 1000;
    const bool is_list = element != kNoElement;
    const auto known = places_.find(path);
    if (known != places_.end()) {
      fields_[known->second].is_list = fields_[known->second].is_list || is_list;
    } else if (fields_.size() < (is_list ? kMostWithLists : kMostFields)) {
      places_.emplace(path, fields_.size());
      fields_.push_back({path, true, is_list});
    }
  }

  std::vector<JsonField> fields_;
  std::unordered_map<std::string, std::size_t> places_;
};

/// Appends `text`, with whitespace characters replaced by spaces. Other control characters are kept, so that the parser
/// can reject them as invalid ids.
void append_field(std::string& line, std::string_view text) {
  const auto is_whitespace = [](char character) { return character >= '\t' && character <= '\r'; };
  line += text;
  std::replace_if(line.end() - std::ssize(text), line.end(), is_whitespace, ' ');
}

}  // namespace

bool is_ignorable_json_line(std::string_view line) {
  return line.find_first_not_of(" \t\r") == std::string_view::npos || line.starts_with("//") || is_comment_line(line);
}

bool is_json_lines(std::string_view text, const std::filesystem::path& file) {
  while (!text.empty() && is_ignorable_json_line(text.substr(0, text.find('\n')))) {
    text.remove_prefix(std::min(text.find('\n'), text.size() - 1) + 1);
  }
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

std::vector<JsonField> json_fields(std::string_view text) {
  JsonFieldFinder finder;
  json::parser parser;
  std::string path;
  std::vector<char> line;
  while (!text.empty()) {
    const std::size_t size = std::min(text.find('\n'), text.size());
    line.assign(text.begin(), text.begin() + static_cast<std::ptrdiff_t>(size));
    line.resize(size + simdjson::SIMDJSON_PADDING);
    // Errors are reported later, when the line is actually read.
    (void)read_object(parser, {line.data(), size}, line.size(), path, finder);
    text.remove_prefix(std::min(size + 1, text.size()));
  }
  return finder.take_fields();
}

namespace {

/// A byte source that reads from a string in memory.
class MemorySource final : public ByteSource {
 public:
  explicit MemorySource(std::string_view text) : text_(text) {}
  [[nodiscard]] double progress() const noexcept override { return text_.empty() ? 1.0 : 0.0; }

 protected:
  std::size_t read_some(char* into, std::size_t count) override {
    const std::size_t size = text_.copy(into, count);
    text_.remove_prefix(size);
    return size;
  }

 private:
  std::string_view text_;
};

}  // namespace

std::string json_rows(std::string_view text, const std::vector<JsonField>& fields) {
  JsonLinesSource source(std::make_unique<MemorySource>(text), fields, {});
  std::string rows;
  std::vector<char> block(kJsonBlockBytes);
  try {
    while (const std::size_t got = source.read(block.data(), block.size())) rows.append(block.data(), got);
  } catch (const Error&) {
    // The last line may be truncated. Errors in other lines are reported when they are actually read.
  }
  return rows;
}

class JsonLinesSource::Converter {
 public:
  explicit Converter(std::vector<JsonField> fields) : fields_(std::move(fields)), cells_(fields_.size()) {}

  /// Appends the fields of `line` to `into`. Returns false if the line is not one complete object.
  bool convert(std::string_view line, std::size_t capacity, std::string& into) {
    for (Cell& cell : cells_) {
      cell.text.clear();
      cell.elements = 0;
    }
    unexpected_list_.clear();
    if (!read_object(parser_, line, capacity, path_, *this)) return false;
    for (std::size_t index = 0; index < cells_.size(); ++index) {
      if (index > 0) into += '\t';
      append_field(into, cells_[index].text);
    }
    return true;
  }

  /// The name of a field that was an array in the last line but is not expected to be one, or an empty string.
  [[nodiscard]] const std::string& unexpected_list() const noexcept { return unexpected_list_; }

  [[nodiscard]] bool wants(const std::string& path) const {
    return std::ranges::any_of(fields_,
                               [&](const JsonField& field) { return field.is_wanted && is_under_path(field, path); });
  }

  void on_scalar(const std::string& path, std::string_view text, std::size_t element) {
    if (element == kNoElement) {
      if (Cell* const cell = find_cell(path)) cell->text = text;
    } else if (Cell* const list = begin_element(path, element)) {
      list->text += '"';
      for (const char character : text) {
        if (character == '"' || character == '\\') list->text += '\\';
        list->text += character;
      }
      list->text += '"';
    }
  }

  void on_nested_array(const std::string& path, std::size_t element) {
    if (Cell* const list = begin_element(path, element)) list->text += "[]";
  }

  void end_array(const std::string& path, std::size_t length) {
    for (std::size_t index = 0; index < fields_.size(); ++index) {
      if (!fields_[index].is_list || !fields_[index].is_wanted || !is_under_path(fields_[index], path)) continue;
      Cell& list = cells_[index];
      pad_list(list, length);
      if (length == 0) list.text = "[";
      list.text += ']';
    }
  }

 private:
  struct Cell {
    std::string text;
    std::size_t elements = 0;
  };

  static bool is_under_path(const JsonField& field, const std::string& path) {
    return field.name.starts_with(path) && (field.name.size() == path.size() || field.name[path.size()] == '.');
  }

  /// Adds an empty element for each object of an array that lacked the field, so that its lists stay parallel.
  static void pad_list(Cell& list, std::size_t length) {
    for (; list.elements < length; ++list.elements) list.text += list.elements == 0 ? R"(["")" : R"(,"")";
  }

  Cell* find_cell(const std::string& path) {
    const auto field = std::ranges::find(fields_, path, &JsonField::name);
    return field == fields_.end() ? nullptr : &cells_[static_cast<std::size_t>(field - fields_.begin())];
  }

  /// Returns the list to which the element is to be appended, or null if it is not wanted.
  Cell* begin_element(const std::string& path, std::size_t element) {
    Cell* const list = find_cell(path);
    if (list == nullptr || list->elements > element) return nullptr;
    const JsonField& field = fields_[static_cast<std::size_t>(list - cells_.data())];
    if (!field.is_wanted) return nullptr;
    if (!field.is_list) {
      unexpected_list_ = path;
      return nullptr;
    }
    pad_list(*list, element);
    list->text += list->elements++ == 0 ? '[' : ',';
    return list;
  }

  std::vector<JsonField> fields_;
  std::vector<Cell> cells_;
  std::string unexpected_list_;
  std::string path_;
  json::parser parser_;
};

JsonLinesSource::JsonLinesSource(std::unique_ptr<ByteSource> text, std::vector<JsonField> fields, std::string file)
    : ConvertingSource(std::move(text)),
      file_(std::move(file)),
      converter_(std::make_unique<Converter>(std::move(fields))) {}

JsonLinesSource::~JsonLinesSource() = default;

// Reads until the buffer holds a complete line. Returns false if no input is left.
bool JsonLinesSource::buffer_next_line() {
  while (!at_end_) {
    const std::size_t room = filled_ + kJsonBlockBytes;
    if (input_.size() < room + simdjson::SIMDJSON_PADDING) input_.resize(2 * room + simdjson::SIMDJSON_PADDING);
    const std::size_t got = source().read(input_.data() + filled_, kJsonBlockBytes);
    at_end_ = got == 0;
    filled_ += got;
    if (std::memchr(input_.data() + filled_ - got, '\n', got) != nullptr) return true;
    if (filled_ > kMaxJsonLineBytes) {
      throw Error(ErrorCode::kBadInput, "JSON object is larger than 64 MiB", place(file_, lines_ + 1, 0));
    }
  }
  return filled_ > 0;
}

void JsonLinesSource::convert(std::string& text) {
  if (!buffer_next_line()) return;
  // End the buffer with a newline. If a line has unbalanced brackets, simdjson reads the byte after it as the next
  // token.
  input_[filled_] = '\n';
  std::size_t used = 0;
  while (used < filled_) {
    const std::string_view rest(input_.data() + used, filled_ - used);
    std::size_t size = rest.find('\n');
    if (size == std::string_view::npos && !at_end_) break;
    size = std::min(size, rest.size());
    const std::string_view line = rest.substr(0, size);
    const std::size_t begin = text.size();
    if (!is_ignorable_json_line(line) && !converter_->convert(line, input_.size() - used, text)) {
      text.resize(begin);
      throw Error(ErrorCode::kBadInput,
                  "line is not a single complete JSON object: " + quote(line) +
                      "; use `jq -c . FILE > LINES` to write one object per line",
                  place(file_, lines_ + 1, 0));
    }
    if (!converter_->unexpected_list().empty()) {
      text.resize(begin);
      throw Error(ErrorCode::kBadInput,
                  quote(converter_->unexpected_list()) +
                      " is a list here, but not in the first lines of the file; write it as a list in every line",
                  place(file_, lines_ + 1, 0));
    }
    text += '\n';
    ++lines_;
    used = std::min(used + size + 1, filled_);
  }
  std::copy(input_.begin() + static_cast<std::ptrdiff_t>(used), input_.begin() + static_cast<std::ptrdiff_t>(filled_),
            input_.begin());
  filled_ -= used;
}

}  // namespace concerto::data
