// Walking through objects with simdjson's On-Demand parser, which looks closely only at the fields that are wanted.
#include "data/bytes/json_lines.hpp"

#include <algorithm>
#include <cstring>
#include <utility>

#include <simdjson.h>

#include "concerto/base/error.hpp"

#include "data/text/foreign.hpp"
#include "data/text/text_fields.hpp"

namespace concerto::data {
namespace {

namespace json = simdjson::ondemand;

constexpr std::size_t kBlockOfLines = std::size_t{1} << 18U;
constexpr std::size_t kMostOfLine = std::size_t{1} << 26U;
constexpr unsigned kDeepest = 4;

/// The text of a string, number or truth value; empty for null. Of numbers only the end is looked for: what they say is
/// judged like any other field.
simdjson::error_code text_of(json::value& value, json::json_type type, std::string_view& text) {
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

/// Gives `take(path, text)` every field for whose path `wants(path)` holds, and goes into those objects.
template <class Wants, class Take>
simdjson::error_code walk(json::object& object, std::string& path, unsigned depth, const Wants& wants,
                          const Take& take) {
  const std::size_t outer = path.size();
  for (auto field : object) {
    std::string_view key;
    if (const auto error = field.unescaped_key().get(key)) return error;
    if (depth == 1 || !key.starts_with('$')) {
      if (depth > 1) path += '.';
      path += key;
    }
    if (wants(path)) {
      json::value value;
      json::json_type type{};
      if (const auto error = field.value().get(value)) return error;
      if (const auto error = value.type().get(type)) return error;
      if (type == json::json_type::object && depth < kDeepest) {
        json::object inner;
        if (const auto error = value.get_object().get(inner)) return error;
        if (const auto error = walk(inner, path, depth + 1, wants, take)) return error;
      } else if (type != json::json_type::object && type != json::json_type::array) {
        std::string_view text;
        if (const auto error = text_of(value, type, text)) return error;
        take(path, text);
      }
    }
    path.resize(outer);
  }
  return simdjson::SUCCESS;
}

/// One line. `capacity` counts bytes that may be read behind it.
template <class Wants, class Take>
bool read_object(json::parser& parser, std::string_view line, std::size_t capacity, std::string& path,
                 const Wants& wants, const Take& take) {
  json::document document;
  json::object object;
  if (parser.iterate(line.data(), line.size(), capacity).get(document) != simdjson::SUCCESS) return false;
  if (document.get_object().get(object) != simdjson::SUCCESS) return false;
  path.clear();
  if (walk(object, path, 1, wants, take) != simdjson::SUCCESS) return false;
  return document.current_location().error() == simdjson::OUT_OF_BOUNDS;  // nothing follows
}

bool is_blank_line(std::string_view line) {
  return line.find_first_not_of(" \t\r") == std::string_view::npos;
}

/// Control characters other than white space stay: they are no ids, and the parser says so.
void append_field(std::string& line, std::string_view text) {
  const std::size_t begin = line.size();
  line += text;
  std::replace_if(
      line.begin() + static_cast<std::ptrdiff_t>(begin), line.end(),
      [](char character) { return character >= '\t' && character <= '\r'; }, ' ');
}

}  // namespace

bool is_json_lines(std::string_view text, const std::filesystem::path& file) {
  const std::size_t begin = std::min(text.find_first_not_of(" \t\r\n"), text.size());
  const std::size_t next = std::min(text.find_first_not_of(" \t\r\n", begin + 1), text.size());
  const std::string_view first = text.substr(begin, 1);
  const std::string_view second = text.substr(next, 1);
  if (first == "[" && second == "{") {
    refuse_with_command(file, "file is one JSON array, but one object per line is required; convert it with",
                        "jq -c '.[]' FILE > FILE.jsonl");
  }
  if (first == "{" && (second == "'" || text.substr(next, 2) == "u'")) {
    refuse_with_command(file, "file contains Python dict literals, not JSON; convert it with",
                        "python3 -c 'import ast, json, sys; [print(json.dumps(ast.literal_eval(line))) for line in "
                        "sys.stdin]' < FILE > FILE.jsonl");
  }
  return first == "{" && (second == "\"" || second == "}");
}

std::vector<JsonField> json_fields(std::string_view text) {
  std::vector<JsonField> fields;
  json::parser parser;
  std::string path;
  std::vector<char> line;
  const auto all = [](const std::string&) { return true; };
  const auto take = [&](const std::string& name, std::string_view) {
    const auto is_known = [&](const JsonField& field) { return field.name == name; };
    if (std::none_of(fields.begin(), fields.end(), is_known)) fields.push_back({name});
  };
  while (!text.empty()) {
    const std::size_t size = std::min(text.find('\n'), text.size());
    line.assign(text.begin(), text.begin() + static_cast<std::ptrdiff_t>(size));
    line.resize(size + simdjson::SIMDJSON_PADDING);
    // What is wrong with a line is said when it is read.
    (void)read_object(parser, {line.data(), size}, line.size(), path, all, take);
    text.remove_prefix(std::min(size + 1, text.size()));
  }
  return fields;
}

namespace {

/// Text that is in memory.
class MemorySource final : public ByteSource {
 public:
  explicit MemorySource(std::string_view text) : text_(text) {}
  [[nodiscard]] double progress() const noexcept override { return text_.empty() ? 1.0 : 0.0; }

 protected:
  std::size_t read_some(char* into, std::size_t count) override {
    const std::size_t size = std::min(count, text_.size());
    std::copy_n(text_.data(), size, into);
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
  std::vector<char> block(kBlockOfLines);
  try {
    while (const std::size_t got = source.read(block.data(), block.size())) rows.append(block.data(), got);
  } catch (const Error&) {
    // The last line may be cut off, and what is wrong with others is said when they are read.
  }
  return rows;
}

class JsonLinesSource::Converter {
 public:
  explicit Converter(std::vector<JsonField> fields) : fields_(std::move(fields)), texts_(fields_.size()) {}

  /// False where the line is no whole object.
  bool convert(std::string_view line, std::size_t capacity, std::string& into) {
    for (std::string& text : texts_) text.clear();
    const auto is_wanted = [&](const std::string& path) {
      return std::any_of(fields_.begin(), fields_.end(), [&](const JsonField& field) {
        return field.is_wanted && field.name.starts_with(path) &&
               (field.name.size() == path.size() || field.name[path.size()] == '.');
      });
    };
    const auto take = [&](const std::string& path, std::string_view text) {
      for (std::size_t index = 0; index < fields_.size(); ++index) {
        if (fields_[index].name == path) texts_[index] = text;
      }
    };
    if (!read_object(parser_, line, capacity, path_, is_wanted, take)) return false;
    for (std::size_t index = 0; index < texts_.size(); ++index) {
      if (index > 0) into += '\t';
      append_field(into, texts_[index]);
    }
    return true;
  }

 private:
  std::vector<JsonField> fields_;
  std::vector<std::string> texts_;
  std::string path_;
  json::parser parser_;
};

JsonLinesSource::JsonLinesSource(std::unique_ptr<ByteSource> text, std::vector<JsonField> fields, std::string file)
    : ConvertingSource(std::move(text)),
      file_(std::move(file)),
      converter_(std::make_unique<Converter>(std::move(fields))) {}

JsonLinesSource::~JsonLinesSource() = default;

// Reads until there is a whole line; false at the end.
bool JsonLinesSource::fill() {
  while (!at_end_) {
    const std::size_t room = filled_ + kBlockOfLines;
    if (input_.size() < room + simdjson::SIMDJSON_PADDING) input_.resize(2 * room + simdjson::SIMDJSON_PADDING);
    const std::size_t got = source().read(input_.data() + filled_, kBlockOfLines);
    at_end_ = got == 0;
    filled_ += got;
    if (std::memchr(input_.data() + filled_ - got, '\n', got) != nullptr) return true;
    if (filled_ > kMostOfLine) {
      throw Error(ErrorCode::kBadInput, "JSON object is larger than 64 MiB", place(file_, lines_ + 1, 0));
    }
  }
  return filled_ > 0;
}

void JsonLinesSource::convert(std::string& text) {
  if (!fill()) return;
  std::size_t used = 0;
  while (used < filled_) {
    const std::string_view rest(input_.data() + used, filled_ - used);
    std::size_t size = rest.find('\n');
    if (size == std::string_view::npos && !at_end_) break;
    size = std::min(size, rest.size());
    const std::string_view line = rest.substr(0, size);
    const std::size_t begin = text.size();
    if (!is_blank_line(line) && !converter_->convert(line, input_.size() - used, text)) {
      text.resize(begin);
      throw Error(ErrorCode::kBadInput,
                  "line is not a single complete JSON object: " + quote(line) +
                      "; use `jq -c . FILE > LINES` to write one object per line",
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
