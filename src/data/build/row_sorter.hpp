// Sorts the entries of a matrix row by column without data-dependent branches. Column numbers are randomly permuted, so
// a comparison sort would mispredict every other branch.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "concerto/base/aligned.hpp"

namespace concerto {

/// Use one sorter per thread. It retains 8 bytes per entry of the longest row that it has sorted.
class alignas(kCacheLine) RowSorter {
 public:
  /// Returns the indices that stably sort `keys` in ascending order. The result is valid until the next call.
  [[nodiscard]] std::span<std::uint32_t> order(std::span<const std::uint32_t> keys);

 private:
  void order_by_counting(std::span<const std::uint32_t> keys);
  /// Sorts keys of at most `bits` bits with a bitmap. Returns false if keys repeat, the bitmap would be too large, or
  /// the CPU lacks popcnt.
  [[nodiscard]] bool order_by_bitmap(std::span<const std::uint32_t> keys, unsigned bits);
  void order_by_radix_sort(std::span<const std::uint32_t> keys, unsigned bits);

  std::vector<std::uint32_t> order_;
  std::vector<std::uint32_t> previous_order_;
};

}  // namespace concerto
