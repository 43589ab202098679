// The numbers and lists in the cells of a feature file.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "data/table/cells.hpp"
#include "data/text/column_names.hpp"
#include "data/text/lists.hpp"

namespace concerto {

/// A finite number, which may have a currency or percent sign and separators between thousands. True and false give 1
/// and 0, and a date that begins with the year gives its days since 1970. This reads the elements of embeddings, and
/// the numbers of first-version encodings, so it must not change. See column_numbers.hpp for other columns.
[[nodiscard]] std::optional<float> number_in_cell(std::string_view cell);

/// A cell for a list of floating-point numbers, which has the bytes of their floats. It begins with a byte that UTF-8
/// does not use. It is empty if the list is.
[[nodiscard]] std::string packed_vector(const data::Cells& lists, std::size_t row);
[[nodiscard]] inline bool is_packed_vector(std::string_view cell) noexcept {
  return cell.starts_with('\xff') && cell.size() > sizeof(float);
}
[[nodiscard]] std::vector<float> unpacked_vector(std::string_view cell);

using data::is_word_of;

/// The form in which categories are compared: that of ids, but in lower case. It may lie in `scratch`.
[[nodiscard]] std::string_view category_token(std::string_view cell, std::string& scratch);

/// The name of a column in quotes, for a message.
[[nodiscard]] std::string quoted_name(std::string_view name);

/// As a separator, this stands for both ">" and ",", as in "Men > Shoes, Sale".
inline constexpr char kPathSeparators = '\x01';

/// Splits cells into the elements of lists, and reuses its memory.
class CellSplitter {
 public:
  /// Splits a list in brackets, or else at `separator` unless that is 0. The result is valid until the next call.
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
