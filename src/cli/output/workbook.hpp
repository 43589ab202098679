// An Excel workbook (.xlsx) with one sheet. Unlike CSV, this format declares which cells are text.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace concerto {

/// Follows ECMA-376 (Office Open XML). The sheet is kept in memory, which takes about 200 bytes per row.
class Workbook {
 public:
  /// Adds a row of at most 25 text cells, followed by a number if there is one. Throws Error{kBadInput} if the row
  /// exceeds a limit of Excel, or if a text is not UTF-8.
  void add_row(std::span<const std::string_view> texts, std::optional<double> number);

  /// Returns the contents of the .xlsx file.
  [[nodiscard]] std::string bytes() &&;

 private:
  std::string rows_;  // The rows of the sheet as XML.
  std::uint32_t row_count_ = 0;
};

}  // namespace concerto
