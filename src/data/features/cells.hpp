// Parses the numbers, categories and lists in the cells of a feature file.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "table/layout/column_names.hpp"
#include "table/text/lists.hpp"
#include "table/typed/cells.hpp"

namespace concerto {

/// Parses a finite number, which may have a currency sign, a percent sign and thousands separators. True and false give
/// 1 and 0, and a date that begins with the year gives the days since 1970.
///
/// This function parses the elements of embeddings and the numbers of older models (see
/// `FeatureEncoding::is_first_version`), so its behavior must not change. See column_numbers.hpp for other columns.
[[nodiscard]] std::optional<float> parse_cell_number(std::string_view cell);

/// Packs a list of floating-point numbers into a cell, which consists of the byte 0xFF (never used in UTF-8) and the
/// raw bytes of the floats. Returns an empty string if the list is null or empty.
[[nodiscard]] std::string pack_vector_cell(const data::Cells& lists, std::size_t row);
[[nodiscard]] inline bool is_packed_vector(std::string_view cell) noexcept {
  return cell.starts_with('\xff') && cell.size() > sizeof(float);
}
[[nodiscard]] std::vector<float> unpack_vector_cell(std::string_view cell);

using data::is_in_word_list;

/// Returns the normalized form in which categories are compared, which is `feature_token` with ASCII letters in lower
/// case. The result is empty for a missing value, and may point into `scratch`.
[[nodiscard]] std::string_view category_token(std::string_view cell, std::string& scratch);

/// Returns the name of a column in quotes, for use in a message.
[[nodiscard]] std::string quoted_name(std::string_view name);

/// A special separator that splits a cell at both ">" and ",", as in "Men > Shoes, Sale".
inline constexpr char kPathSeparators = '\x01';

/// Splits a cell that holds a list into its elements. Reuses its buffers between calls.
class CellSplitter {
 public:
  /// Returns the elements of `cell`. A cell that is not a list in brackets is split at `separator`, or stays whole if
  /// `separator` is 0. The result is valid until the next call.
  [[nodiscard]] const data::Fields& split(std::string_view cell, char separator);
  /// Whether the last cell was a list in brackets.
  [[nodiscard]] bool had_brackets() const noexcept { return had_brackets_; }

 private:
  data::ListSplitter lists_;
  std::string unpacked_;
  data::Fields elements_;
  bool had_brackets_ = false;
};

}  // namespace concerto
