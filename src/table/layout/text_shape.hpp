// Detects how a text file is divided into rows and cells: its delimiter, its quoting, its header and the lines above
// its data. Logs, features and lists of ids all use this detector. They differ only in what they tell it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "table/layout/sample.hpp"
#include "table/reader.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {

/// What a table is read for, which decides what a doubtful line is taken for.
enum class TableUse : std::uint8_t {
  kInteractions,
  /// Cells may hold prose and lists. A first line of plain words is a header.
  kFeatures,
  /// The file may have a single column or a single line. A doubtful first line is data, because no id may be lost.
  kIds,
  /// Nothing is detected and no line is skipped, as for the files of `concerto export`. Each line is one cell, unless
  /// there is a separator. Then the cells are separated by tabs, and the first one keeps its spaces.
  kVerbatim,
};

/// What the reader of a table knows in advance.
struct TableOptions {
  ReadOptions reading{};  ///< The settings of the format, columns, separator, header and encoding are used.
  TableUse use = TableUse::kInteractions;
  std::size_t sample_bytes = std::size_t{1} << 18U;  ///< How much text is inspected, unless its first lines are longer.
  /// Separators that are preferred, in this order, if they fit the file.
  std::vector<std::string> likely_separators{};
  /// Whether a table of several columns has a header, unless its first line shows otherwise.
  HeaderLine likely_header = HeaderLine::kAuto;
  /// Returns whether a cell holds a known id. A line that starts with one is neither a title nor a header.
  std::function<bool(std::string_view)> is_id = [](std::string_view) { return false; };
  /// Returns whether the first line has column names that the reader expects.
  FirstLineTest names_columns = [](std::span<const Fields>) { return false; };
  /// Whether a first line that could be an interaction may instead give the size of the data.
  bool may_have_size = true;
  bool keeps_objects = false;     ///< Whether each JSON line is one cell, instead of a cell for each field.
  bool has_string_ids = false;    ///< Whether a list may hold ids such as "Ann Lee" and "Lee, Ann".
  bool has_spaced_ids = false;    ///< Whether some known ids contain spaces.
  bool may_have_caption = false;  ///< Whether unknown words such as "in stock" above known ids are a header.
};

enum class LineForm : std::uint8_t {
  kFields,    ///< Each line has a field for each column.
  kWhole,     ///< Each line is one cell, even if it contains separators. It may be in quotes.
  kOneLine,   ///< The only column is written along one line.
  kBrackets,  ///< Each line is one cell, which holds a list in brackets or a part of one.
  kObjects,   ///< Each line is one cell, which holds a JSON object or a Python dict.
};

/// Says where the rows of a text begin, and how they are split.
struct TextDialect {
  FileFormat format = FileFormat::kText;
  LineForm form = LineForm::kFields;
  Delimiter delimiter = Delimiter::kSpace;
  bool has_line_breaks = false;  ///< Whether quoted fields contain line breaks.
  bool has_bare_lists = false;   ///< Whether lists may contain the delimiter although they have no quotes around them.
  bool is_boxed = false;         ///< Whether lines begin with a delimiter that is part of a frame.
  std::string header;            ///< The line that names the columns. It may recur where files were joined.
  std::uint64_t skip_bytes = 0;  ///< The length of the text before the first row.
  std::uint64_t skip_lines = 0;
  /// Set if the first line was taken for the number of rows. It is a row itself unless exactly so many follow.
  std::optional<std::uint64_t> presumed_entries;

  /// Splits a line into fields. `scratch` is overwritten.
  QuoteFacts split(std::string_view line, Fields& fields, std::string& scratch) const;

  /// Returns whether a line with these `fields` is a row of a table with `columns` columns, and not an empty line, a
  /// repeated header, a comment or the decoration of an SQL client.
  [[nodiscard]] bool is_row(std::string_view line, const Fields& fields, std::size_t columns) const;
};

/// The dialect of a text with its first rows, which point into the sample.
struct TextShape : TextDialect {
  SampleLines lines;
  std::vector<Fields> rows;       ///< The fields of `lines`. There may be none.
  Fields names;                   ///< The names of the columns. Empty if there is no header.
  std::uint64_t header_line = 0;  ///< The 1-based number of the line that has `names`.
  std::uint64_t lines_above = 0;  ///< The number of titles and size lines.

  /// Makes the table begin `count` rows later.
  void drop_rows(std::size_t count);
};

/// Returns whether a line consists of dashes, as below a header in a terminal or in Markdown.
[[nodiscard]] bool is_rule(const Fields& line);

[[nodiscard]] bool is_matrix_market(std::string_view sample);

/// Detects the shape of delimited text. `sample` is its beginning, or all of it if `is_whole` is true. Throws
/// Error{kBadInput} if the separator in `options` is unknown.
[[nodiscard]] TextShape detect_shape(std::string_view sample, bool is_whole, const TableOptions& options);

}  // namespace concerto::data
