// A set of rows of a matrix that also numbers its members in ascending order. It takes 1.5 bits for each row of the
// matrix.
#pragma once

#include <bit>
#include <cstdint>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

#include "base/count_bits.hpp"

namespace concerto {

class RowSet {
 public:
  explicit RowSet(RowIndex rows) : words_((std::size_t{rows} + kBits - 1) / kBits) {}

  void add(std::span<const RowIndex> rows) noexcept {
    for (const RowIndex row : rows) words_[row / kBits] |= bit(row);
  }
  [[nodiscard]] bool contains(RowIndex row) const noexcept { return (words_[row / kBits] & bit(row)) != 0; }

  /// Returns the members in ascending order. Until the next `add`, `index` then returns a member's place in this list.
  [[nodiscard]] std::vector<RowIndex> number() {
    std::vector<RowIndex> rows;
    before_.clear();
    for (std::size_t w = 0; w < words_.size(); ++w) {
      before_.push_back(static_cast<RowIndex>(rows.size()));
      for (std::uint64_t rest = words_[w]; rest != 0; rest &= rest - 1)
        rows.push_back(static_cast<RowIndex>(w * kBits + std::countr_zero(rest)));
    }
    return rows;
  }
  [[nodiscard]] RowIndex index(RowIndex row) const noexcept {
    return before_[row / kBits] + count_bits(words_[row / kBits] & (bit(row) - 1));
  }

 private:
  static constexpr std::size_t kBits = 64;
  [[nodiscard]] static std::uint64_t bit(RowIndex row) noexcept { return std::uint64_t{1} << (row % kBits); }

  std::vector<std::uint64_t> words_;
  std::vector<RowIndex> before_;  ///< The number of members before each word.
};

}  // namespace concerto
