// The numbers and lists in the cells of a feature file.
#pragma once

#include <optional>
#include <string_view>

#include "data/text/lists.hpp"

namespace concerto {

/// A finite number, or 1 and 0 for true and false.
[[nodiscard]] std::optional<float> number_in_cell(std::string_view cell);

/// Splits cells into the elements of lists, and reuses its memory.
class CellSplitter {
 public:
  /// Splits a list in brackets, or else at `separator` unless that is 0. The result is valid until the next call.
  [[nodiscard]] const data::Fields& split(std::string_view cell, char separator);
  /// Whether the last cell was a list in brackets.
  [[nodiscard]] bool had_brackets() const noexcept { return had_brackets_; }

 private:
  data::ListSplitter lists_;
  data::Fields elements_;
  bool had_brackets_ = false;
};

}  // namespace concerto
