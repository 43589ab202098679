// The state of conjugate gradient for a few rows that advance together. Private to kernels/cpu.
//
// A group does everything except the passes over the interactions, which the caller runs between the group's calls:
//
//   for (group.begin(rows); !group.pass_ranges().empty(); group.advance())
//     pass_over_entries(step, group.pass_form(), group.pass_ranges());
//
// The rows share each pass over Y^T Y and hide each other's latencies. A row's result does not depend on the others.
#pragma once

#include <cstddef>
#include <memory>
#include <span>

#include "als/entry_pass.hpp"
#include "core/rotated_factors.hpp"

namespace concerto::cpu {

class CgGroup {
 public:
  static constexpr std::size_t kMostRows = 8;
  /// Returns the memory in bytes that a group needs for rows of this width.
  [[nodiscard]] static constexpr std::size_t bytes(std::size_t width) noexcept {
    return 5 * kMostRows * (width + 16) * sizeof(float);
  }

  /// Creates a group. If `turned` is not null, `step` must read its fixed rows from it. Both must outlive the group.
  [[nodiscard]] static std::unique_ptr<CgGroup> make(const RowStep& step, const RotatedFactors* turned);
  virtual ~CgGroup() = default;

  /// Returns the number of rows in a tile. Products with Y^T Y are most efficient for a multiple of this number.
  [[nodiscard]] virtual std::size_t tile_rows() const = 0;
  /// Starts solving up to `kMostRows` rows, and prepares their first pass. Rows for which `RowStep::counted` is 0 are
  /// set to zero.
  virtual void begin(std::span<const RowIndex> rows) = 0;
  /// Returns the interactions to process in the next pass, one range for each row that `begin` did not set to zero. The
  /// range of a converged row is empty. The span itself is empty once the results have been stored.
  [[nodiscard]] virtual std::span<EntryPiece> pass_ranges() = 0;
  [[nodiscard]] virtual ProductForm pass_form() const = 0;
  /// Consumes the result of a pass, and then either prepares the next pass or stores the solved rows.
  virtual void advance() = 0;
};

}  // namespace concerto::cpu
