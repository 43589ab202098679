// The state of conjugate gradient for a few rows that advance together. Private to kernels/cpu.
//
// A group does everything except the passes over entries, which its caller computes in between:
//
//   for (group.begin(rows); !group.pieces().empty(); group.advance())
//     pass_over_entries(step, group.form(), group.pieces());
//
// The rows share each pass over Y^T Y and hide each other's latencies. A row's result does not depend on the others.
#pragma once

#include <cstddef>
#include <memory>
#include <span>

#include "als/entry_pass.hpp"
#include "core/turned_table.hpp"

namespace concerto::cpu {

class CgGroup {
 public:
  static constexpr std::size_t kMostRows = 8;
  /// The memory that a group of this width takes.
  [[nodiscard]] static constexpr std::size_t bytes(std::size_t width) noexcept {
    return 5 * kMostRows * (width + 16) * sizeof(float);
  }

  /// With a turned table, `step` must gather that table's rows. Both outlive the group.
  [[nodiscard]] static std::unique_ptr<CgGroup> make(const RowStep& step, const TurnedTable* turned);
  virtual ~CgGroup() = default;

  /// The products with Y^T Y are efficient for a multiple of this number of rows.
  [[nodiscard]] virtual std::size_t tile_rows() const = 0;
  /// Takes up to kMostRows rows and prepares their first pass. Rows without an entry that counts become zero.
  virtual void begin(std::span<const RowIndex> rows) = 0;
  /// One for each row, without entries if the row has converged. There are none once the rows have been stored.
  [[nodiscard]] virtual std::span<EntryPiece> pieces() = 0;
  [[nodiscard]] virtual ProductForm form() const = 0;
  /// Uses the result of a pass. Then it prepares the next one, or stores the rows.
  virtual void advance() = 0;
};

}  // namespace concerto::cpu
