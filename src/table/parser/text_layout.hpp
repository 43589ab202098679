// What kind of text a file holds, told from its beginning: format, delimiter, columns, and the lines before the
// entries. Columns are told apart in columns/columns.hpp, headers in text/layout/header.hpp.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "table/layout/columns.hpp"
#include "table/reader.hpp"
#include "table/text/text_fields.hpp"
#include "table/text/values.hpp"

namespace concerto::data {

/// How much of a file is looked at, unless its first lines are longer.
inline constexpr std::size_t kSampleBytes = std::size_t{1} << 18U;

struct TextLayout {
  FileFormat format = FileFormat::kText;
  Delimiter delimiter = Delimiter::kSpace;
  unsigned columns = 0;         ///< fields of every line; 0 in adjacency lines
  unsigned filled_columns = 0;  ///< without those at the end that hold nothing and may be missing
  ColumnAssignment places;      ///< in adjacency lines the item is every field behind the user
  bool has_dates = false;       ///< times are written as dates
  DecimalMark decimal_mark = DecimalMark::kPoint;
  bool has_line_breaks = false;  ///< in quoted fields
  bool has_booleans = false;     ///< values are written as true and false
  bool has_bare_lists = false;   ///< lists contain the delimiter, but have no quotes around them
  bool is_boxed = false;         ///< lines begin with a delimiter that is part of a frame
  std::vector<unsigned> lists;   ///< the columns among `places` that hold lists, with an entry for each element
  std::string header;            ///< the line that names the columns; it may come again where files were joined
  bool is_index = false;         ///< ids are indices, never labels
  std::uint32_t index_base = 0;  ///< the id of the first row
  std::uint64_t skip_bytes = 0;  ///< before the first line of entries
  std::uint64_t skip_lines = 0;
  std::uint64_t skipped_lines = 0;  ///< no entries, below the header
  RowIndex shape_users = 0;         ///< MatrixMarket
  RowIndex shape_items = 0;
  std::optional<std::uint64_t> declared_entries;
  /// The first line was taken for the size of the rest; without so many entries it is one itself.
  std::optional<std::uint64_t> presumed_entries;
  int mirror_sign = 0;  ///< MatrixMarket: 1 in symmetric files, -1 in skew-symmetric ones, which have one triangle
  ReadAs read_as;       ///< the same for people

  [[nodiscard]] bool has_values() const noexcept { return places.value != kNoColumn; }
};

/// Splits a line into the fields that the columns of `layout` refer to. `scratch` is overwritten.
QuoteFacts split_line(std::string_view line, const TextLayout& layout, Fields& fields, std::string& scratch);

/// `sample` is the beginning of the text of `file`, all of it if `is_whole`. `may_have_size`: a first line may hold the
/// number of entries where it could be one. `partitions` are as in TableSample. Throws Error{kBadInput} for a file
/// without entries, for binary data, for columns that cannot be told apart, and for settings that do not fit; and
/// Error{kUnsupported} for MatrixMarket files that hold no sparse matrix of real numbers.
[[nodiscard]] TextLayout detect_layout(std::string_view sample, bool is_whole, const std::filesystem::path& file,
                                       const ReadOptions& options, bool may_have_size = true,
                                       std::span<const std::string> partitions = {});

/// The same for the first rows of a typed table. `lines` are those of `table`, and cannot be used afterwards.
[[nodiscard]] TextLayout layout_of_cells(const TableSample& table, std::vector<Fields>& lines,
                                         const ReadOptions& options);

/// The MatrixMarket banner, comments and size line.
[[nodiscard]] TextLayout matrix_market_layout(std::string_view sample, const std::string& file);
[[nodiscard]] bool is_matrix_market(std::string_view sample) noexcept;
/// Where the entries of a matrix that comes in pieces have been so far.
struct SeenTriangles {
  bool lower = false;
  bool upper = false;
};
/// Adds the other triangle to one: (i, j, v) becomes (j, i, sign * v) too. Error{kBadInput} where both are there.
void add_mirror_images(RawRatings& triangle, int sign, SeenTriangles& seen, const std::string& file);

}  // namespace concerto::data
