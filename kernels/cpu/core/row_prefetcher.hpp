// Interleaves prefetches with arithmetic. Private to kernels/cpu.
#pragma once

#include <algorithm>
#include <cstddef>
#include <span>

namespace concerto::cpu {

/// A queue of rows to prefetch for later work. Dense products leave the memory system idle, so they prefetch a few rows
/// before each tile.
struct RowPrefetcher {
  std::span<const float* const> rows;
  std::size_t width = 0;
  std::size_t per_tile = 0;

  [[gnu::always_inline]] void fetch(std::size_t count) {
    count = std::min(count, rows.size());
    for (const float* row : rows.first(count)) {
      for (std::size_t c = 0; c < width; c += 16) __builtin_prefetch(row + c, 0, 2);
    }
    rows = rows.subspan(count);
  }
};

}  // namespace concerto::cpu
