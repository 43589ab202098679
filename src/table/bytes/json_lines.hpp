// Converts JSON Lines, with one object per line, to the lines of a table. Field names are then treated like the column
// names in a header.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "table/bytes/byte_source.hpp"
#include "table/bytes/converting_source.hpp"

namespace concerto::data {

/// Returns whether `text` is the beginning of a JSON Lines file. For a JSON array or Python dict literals, throws
/// Error{kBadInput} with a command that converts the file.
[[nodiscard]] bool is_json_lines(std::string_view text, const std::filesystem::path& file);

/// True for blank lines, comments and Markdown fences.
[[nodiscard]] bool is_ignorable_json_line(std::string_view line);

/// A field of the objects, which is a column of the table.
struct JsonField {
  std::string name;       ///< A nested field has a dotted name, such as "user.id".
  bool is_wanted = true;  ///< If false, the field's column is left empty.
  bool is_list = false;   ///< Whether this is an array, or a field of the objects in an array.
};

/// Returns the fields of `text` that hold scalars or arrays, in order of first appearance. The nesting depth and the
/// number of fields are limited. A MongoDB wrapper such as {"$oid": "..."} is treated as the value that it contains.
[[nodiscard]] std::vector<JsonField> json_fields(std::string_view text);

/// Converts `text` as `JsonLinesSource` would, and stops at the first incomplete or invalid line.
[[nodiscard]] std::string json_rows(std::string_view text, const std::vector<JsonField>& fields);

/// Converts each JSON line to a line of tab-separated values. Strings are unquoted and unescaped, and their whitespace
/// characters become spaces. Numbers are kept as written, missing fields are empty, and lists are written as ["a","b"]
/// (see text/lists.hpp). Comments and Markdown fences become empty lines. Throws Error{kBadInput} with the file and
/// line number if a line is not one complete object.
class JsonLinesSource final : public ConvertingSource {
 public:
  JsonLinesSource(std::unique_ptr<ByteSource> text, std::vector<JsonField> fields, std::string file);
  ~JsonLinesSource() override;

 private:
  class Converter;
  void convert(std::string& text) override;
  bool buffer_next_line();

  std::string file_;
  std::unique_ptr<Converter> converter_;
  std::vector<char> input_;  // Unconverted lines, followed by padding that simdjson may read.
  std::size_t filled_ = 0;
  bool at_end_ = false;
  std::uint64_t lines_ = 0;
};

}  // namespace concerto::data
