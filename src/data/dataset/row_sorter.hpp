// The order of a row's entries by column, without a branch that depends on them: columns are a random permutation, so
// that a sort by comparisons guesses wrong at every other one.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "concerto/base/aligned.hpp"

namespace concerto {

/// One for each thread; it keeps 8 bytes for each entry of its longest row.
class alignas(kCacheLine) RowSorter {
 public:
  /// The positions of `keys`, by ascending key; equal keys keep their order. Valid until the next call.
  [[nodiscard]] std::span<std::uint32_t> order(std::span<const std::uint32_t> keys);

 private:
  void order_by_counting(std::span<const std::uint32_t> keys);
  /// No key has more than so many `bits`. False where that way does not serve.
  [[nodiscard]] bool order_by_marks(std::span<const std::uint32_t> keys, unsigned bits);
  void order_by_digits(std::span<const std::uint32_t> keys, unsigned bits);

  std::vector<std::uint32_t> order_;
  std::vector<std::uint32_t> before_;
};

}  // namespace concerto
