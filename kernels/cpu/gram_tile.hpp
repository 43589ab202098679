// A square part of a Gram matrix, as gram.cpp cuts it. Private to kernels/cpu.
#pragma once

#include <cstddef>

#include "concerto/base/ids.hpp"

namespace concerto::cpu {

/// Edge of a tile; ranks up to this have one. Its sums (256 KB) stay in an L2 cache.
inline constexpr std::size_t kGramTile = 256;
/// Rows of the table that are summed in registers before they are added to a tile.
inline constexpr std::size_t kGramPanelRows = 128;

/// The matrix whose Gram matrix is summed.
struct GramSource {
  const float* rows = nullptr;
  const float* rounded = nullptr;  ///< If it is not null, this copy in bf16 is read instead.
  RowIndex count = 0;
  std::size_t width = 0;
  bool multiplies_pairs = false;
};

/// Rows [first_row, first_row + rows) and columns [first_column, first_column + columns), on or above the diagonal.
struct GramTile {
  std::size_t first_row = 0;
  std::size_t rows = 0;
  std::size_t first_column = 0;
  std::size_t columns = 0;
  [[nodiscard]] std::size_t floats() const noexcept { return rows * columns; }
};

}  // namespace concerto::cpu
