// Objects in JSON, one in each line, as lines of a table. Which fields are which column is found as for a header.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "data/bytes/byte_source.hpp"
#include "data/bytes/converting_source.hpp"

namespace concerto::data {

/// Is this the beginning of JSON lines? Error{kBadInput} with the remedy for arrays and for objects as Python prints
/// them.
[[nodiscard]] bool is_json_lines(std::string_view text, const std::filesystem::path& file);

/// True for blank lines, comments and Markdown fences.
[[nodiscard]] bool has_no_object(std::string_view line);

/// A field of the objects, which is a column of the table.
struct JsonField {
  std::string name;       ///< of a field inside of another: "user.id"
  bool is_wanted = true;  ///< else its column stays empty
  bool is_list = false;   ///< an array, or a field of the objects in an array
};

/// All fields that hold text, numbers or arrays, in the order in which whole lines of `text` have them. {"$oid":
/// "..."}, as MongoDB writes values, is the value.
[[nodiscard]] std::vector<JsonField> json_fields(std::string_view text);

/// The lines that JsonLinesSource makes of those of `text`, as far as they are whole.
[[nodiscard]] std::string json_rows(std::string_view text, const std::vector<JsonField>& fields);

/// A line of the fields' values, separated by tabs, for each line: strings without quotes and escapes, their white
/// space as blanks; numbers as written; missing fields empty; lists as ["a","b"] (see text/lists.hpp). Comments and
/// Markdown fences become empty lines. Error{kBadInput} with file and line where a line is no whole object.
class JsonLinesSource final : public ConvertingSource {
 public:
  JsonLinesSource(std::unique_ptr<ByteSource> text, std::vector<JsonField> fields, std::string file);
  ~JsonLinesSource() override;

 private:
  class Converter;
  void convert(std::string& text) override;
  bool fill();

  std::string file_;
  std::unique_ptr<Converter> converter_;
  std::vector<char> input_;  // lines not converted yet, and room behind them that the parser may read
  std::size_t filled_ = 0;
  bool at_end_ = false;
  std::uint64_t lines_ = 0;
};

}  // namespace concerto::data
