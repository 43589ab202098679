// Maps between the global row numbers of a matrix and the local numbers by which a worker's backend knows its rows.
#pragma once

#include <span>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/data/ratings.hpp"

namespace concerto {

/// A set of global row ranges, whose rows get consecutive local numbers from 0. The default is the identity mapping.
class LocalRows {
 public:
  LocalRows() : LocalRows(std::vector{RowRange{0, kNoRow}}) {}
  /// `ranges` must be sorted and must not overlap.
  explicit LocalRows(std::vector<RowRange> ranges);

  [[nodiscard]] const std::vector<RowRange>& ranges() const noexcept { return ranges_; }
  /// Returns the number of local rows of a matrix that has `rows` global rows.
  [[nodiscard]] RowIndex count(RowIndex rows) const noexcept;
  /// Returns the local number of a global row, or `kNoRow` if the row is in none of the ranges.
  [[nodiscard]] RowIndex local(RowIndex row) const noexcept;
  /// Returns the local range of the global `rows`, all of which must have local numbers.
  [[nodiscard]] RowRange local(RowRange rows) const;
  [[nodiscard]] RowIndex global(RowIndex row) const noexcept;

  /// Moves the rows of `matrix` to their local numbers, and leaves the other local rows empty. `matrix` must contain
  /// exactly the global `rows`, as returned by `local_rows`. `all` is the total number of global rows.
  [[nodiscard]] CompressedMatrix spread(CompressedMatrix matrix, std::span<const RowRange> rows, RowIndex all) const;

  friend bool operator==(const LocalRows&, const LocalRows&) = default;

 private:
  std::vector<RowRange> ranges_;
  std::vector<RowIndex> firsts_;  ///< The local number of each range's first row.
};

}  // namespace concerto
