// Detects the layout of a text file from its beginning: the format, the delimiter, the columns, and the lines before
// the data. See columns/columns.hpp for the roles of columns, and text/layout/header.hpp for the detection of headers.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/data/reader.hpp"

#include "data/columns/columns.hpp"
#include "data/text/text_fields.hpp"
#include "data/text/values.hpp"

namespace concerto::data {

/// The number of bytes that are sampled from the start of a file. More are read if its first lines are longer.
inline constexpr std::size_t kSampleBytes = std::size_t{1} << 18U;

struct TextLayout {
  FileFormat format = FileFormat::kText;
  Delimiter delimiter = Delimiter::kSpace;
  unsigned columns = 0;         ///< The number of fields per line, or 0 for an adjacency list.
  unsigned filled_columns = 0;  ///< `columns` without the empty columns at the end, which a line may omit.
  ColumnAssignment places;      ///< In an adjacency list, every field after the user is an item.
  bool has_dates = false;       ///< Whether some times are not plain digits, as with dates.
  DecimalMark decimal_mark = DecimalMark::kPoint;
  bool has_line_breaks = false;  ///< Whether quoted fields contain line breaks.
  bool has_booleans = false;     ///< Whether values are written as true and false.
  bool has_bare_lists = false;   ///< Whether unquoted lists contain the delimiter.
  bool is_boxed = false;         ///< Whether lines begin with a "|" that is the border of the table.
  std::vector<unsigned> lists;   ///< The columns in `places` that hold lists. Each element is an interaction.
  std::string header;            ///< The header line, which may recur in concatenated files.
  bool is_index = false;         ///< Whether the ids are matrix indices, which are never read as strings.
  std::uint32_t index_base = 0;  ///< The index of the first row and column.
  std::uint64_t skip_bytes = 0;  ///< The number of bytes before the first data line.
  std::uint64_t skip_lines = 0;
  std::uint64_t skipped_lines = 0;  ///< The number of lines below the header that count as skipped.
  RowIndex shape_users = 0;         ///< The declared number of rows of a MatrixMarket file.
  RowIndex shape_items = 0;
  std::optional<std::uint64_t> declared_entries;
  /// The number of interactions that the first line seems to declare. If the file has a different number, that line is
  /// read as an interaction instead.
  std::optional<std::uint64_t> presumed_entries;
  /// For a MatrixMarket file that stores one triangle, 1 if it is symmetric and -1 if it is skew-symmetric. Otherwise
  /// 0.
  int mirror_sign = 0;
  ReadAs read_as;  ///< A description of the layout for messages.

  [[nodiscard]] bool has_values() const noexcept { return places.value != kNoColumn; }
};

/// Splits a line into the fields that the columns of `layout` refer to. `scratch` is overwritten.
QuoteFacts split_line(std::string_view line, const TextLayout& layout, Fields& fields, std::string& scratch);

/// Detects the layout of `file` from `sample`, which is the beginning of its text, or all of it if `is_whole` is set.
/// With `may_have_size`, the first line may be taken as the number of interactions. For `partitions`, see
/// `TableSample`.
///
/// Throws Error{kBadInput} for a file without interactions, binary data, columns that cannot be identified, or settings
/// that do not fit. Throws Error{kUnsupported} for a kind of MatrixMarket file that cannot be read, such as a dense or
/// complex matrix.
[[nodiscard]] TextLayout detect_layout(std::string_view sample, bool is_whole, const std::filesystem::path& file,
                                       const ReadOptions& options, bool may_have_size = true,
                                       std::span<const std::string> partitions = {});

/// Detects the layout of a typed table from its first rows. `lines` must be the lines of `table`, and must not be used
/// afterwards.
[[nodiscard]] TextLayout layout_of_cells(const TableSample& table, std::vector<Fields>& lines,
                                         const ReadOptions& options);

/// Returns the layout that the banner and the size line of a MatrixMarket file describe.
[[nodiscard]] TextLayout matrix_market_layout(std::string_view sample, const std::string& file);
[[nodiscard]] bool is_matrix_market(std::string_view sample) noexcept;
/// Records which triangles of a matrix have had entries in the batches so far.
struct SeenTriangles {
  bool lower = false;
  bool upper = false;
};
/// Adds (j, i, sign * v) for each entry (i, j, v) that is not on the diagonal. Throws Error{kBadInput} if both
/// triangles have entries, counting the earlier batches that `seen` records.
void add_mirror_images(RawRatings& triangle, int sign, SeenTriangles& seen, const std::string& file);

}  // namespace concerto::data
