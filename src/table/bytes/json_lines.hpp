// Reads objects and arrays, as JSON writes them or Python prints them. JSON Lines, with one object per line, are
// converted to the lines of a table, whose columns are the fields. A cell or a line of features is flattened.
#pragma once

#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "table/bytes/byte_source.hpp"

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

/// Converts `text` as `convert_json_lines` would, and stops at the first incomplete or invalid line.
[[nodiscard]] std::string json_rows(std::string_view text, const std::vector<JsonField>& fields);

/// Converts each JSON line to a line of tab-separated values. Strings are unquoted and unescaped, and their whitespace
/// characters become spaces. Numbers are kept as written, missing fields are empty, and lists are written as ["a","b"]
/// (see text/lists.hpp). Comments and Markdown fences become empty lines. Reading throws Error{kBadInput} with the file
/// and line number if a line is not one complete object.
[[nodiscard]] std::unique_ptr<ByteSource> convert_json_lines(std::unique_ptr<ByteSource> text,
                                                             const std::vector<JsonField>& fields,
                                                             const std::string& file);

/// Throws Error{kBadInput} to report that the line at `where` is not one complete object.
[[noreturn]] void reject_json_line(std::string_view line, const std::string& where);

inline constexpr unsigned kMaxNestingDepth = 32;

struct NestedValue {
  std::string path;      ///< The keys that lead to the value, each after a period: ".price.amount".
  std::string text;      ///< Empty for a null. The strings and numbers of one array form one list, such as ["a",2].
  bool is_bare = false;  ///< Whether it is a single value without quotes.
};

/// Returns the values in `text` with their paths, or nothing if the text is malformed or nested too deeply. Array
/// indices are not part of a path, so paths may repeat. Nested keys that start with "$", such as MongoDB's "$oid", are
/// also left out of paths.
[[nodiscard]] std::optional<std::vector<NestedValue>> flatten_nested(std::string_view text);

}  // namespace concerto::data
