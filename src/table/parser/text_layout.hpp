// Finds out how a table holds interactions: its format, the columns of their roles, and how the cells are written.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "table/layout/columns.hpp"
#include "table/layout/text_shape.hpp"
#include "table/reader.hpp"
#include "table/text/values.hpp"
#include "table/typed/table.hpp"

namespace concerto::data {

struct TextLayout : TextDialect {
  unsigned columns = 0;         ///< The number of fields of every line, or 0 for adjacency lines.
  unsigned filled_columns = 0;  ///< The same without the empty columns at the end, which a line may leave out.
  ColumnAssignment places;      ///< In adjacency lines, every field after the user is an item.
  bool has_dates = false;       ///< Whether times are written as dates.
  DecimalMark decimal_mark = DecimalMark::kPoint;
  bool has_booleans = false;        ///< Whether values are written as true and false.
  std::vector<unsigned> lists;      ///< The columns among `places` that hold lists, with an interaction per element.
  bool is_index = false;            ///< Whether ids are always indices, and never labels.
  std::uint32_t index_base = 0;     ///< The id of the first row.
  std::uint64_t skipped_lines = 0;  ///< The number of lines below the header that hold no interactions.
  RowIndex shape_users = 0;         ///< The shape that a MatrixMarket file declares.
  RowIndex shape_items = 0;
  std::optional<std::uint64_t> declared_entries;
  /// 1 for a symmetric MatrixMarket file and -1 for a skew-symmetric one, which store only one triangle.
  int mirror_sign = 0;
  ReadAs read_as;  ///< The same for people.

  [[nodiscard]] bool has_values() const noexcept { return places.value != kNoColumn; }
};

/// Detects the layout from the first rows of `table`, and adds columns to it that only its later parts have. Throws
/// Error{kBadInput} for a table without interactions, for columns that cannot be told apart, and for settings that do
/// not fit. Throws Error{kUnsupported} for a MatrixMarket file that holds no sparse matrix of real numbers.
[[nodiscard]] TextLayout detect_layout(Table& table, const ReadOptions& options);

/// Starts a pass over the columns of `table` that `layout` uses. Parquet files may decode up to `groups_ahead` row
/// groups in advance.
[[nodiscard]] std::unique_ptr<TableRows> begin_pass(const Table& table, const TextLayout& layout,
                                                    const ReadOptions& options, unsigned groups_ahead, Share share);

/// Throws Error{kBadInput} if `table` is delimited text, and the header of a part lacks a column that another part has.
/// Opens every part in turn, but stops at the first one that has no header.
void require_same_columns(const Table& table, const ReadOptions& options);

/// Reads the banner, the comments and the size line of a MatrixMarket file.
[[nodiscard]] TextLayout matrix_market_layout(std::string_view sample, const std::string& file);

/// Where the entries of a matrix that comes in pieces have been so far.
struct SeenTriangles {
  bool lower = false;
  bool upper = false;
};

/// Adds the other triangle to one: (i, j, v) becomes (j, i, sign * v) too. Error{kBadInput} where both are there.
void add_mirror_images(RawRatings& triangle, int sign, SeenTriangles& seen, const std::string& file);

}  // namespace concerto::data
