// A worker's mirrors of one matrix: copies of the rows that its interactions name, in a compact table.
//
// The table keeps the rows in ascending order, and the columns of the interactions are changed to its rows once, so the
// kernels know nothing of workers. The worker's own rows are mirrored like any others. Mirrors are either kept, and
// their owners send each new version as soon as it is solved, or they are fetched for each round of a sweep.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "cluster/sync/routes.hpp"
#include "train/row_set.hpp"
#include "train/training_run.hpp"

namespace concerto {

class Mirrors {
 public:
  /// Mirrors the rows of `side` that the interactions of the other side name, and changes their columns. `groups` has
  /// the own rows of each round if the mirrors are fetched, and is empty if they are kept. Kept mirrors also include
  /// `named`, which must already have the rows of the interactions.
  Mirrors(TrainingRun& run, Side side, std::span<const std::vector<RowRange>> groups, RowSet named);

  /// Tells the owners which rows this worker needs. All workers call this together. `dealt` has the rounds in which the
  /// owners solve the blocks. Kept mirrors leave out wide rows, which arrive otherwise.
  void connect(const data::Team& team, const TableShards& dealt, std::uint32_t rounds);

  [[nodiscard]] RowStore& table() noexcept { return table_; }
  /// Returns the rows that the table begins with during a round of the sweep that reads it.
  [[nodiscard]] const std::shared_ptr<const std::vector<RowIndex>>& rows(std::uint32_t round = 0) const {
    return rows_[is_fetched_ ? round : 0];
  }
  /// Returns whether the table is the whole matrix.
  [[nodiscard]] bool is_complete() const { return !is_fetched_ && rows()->size() == run_->plan.of(side_).rows; }
  /// Returns held-out ratings with rows of the table as their items. The mirrors must be kept ones of the items.
  [[nodiscard]] HeldOut with_rows_as_items(const HeldOut& part) const;
  /// There is a route for each round of the sweep that writes the matrix, or if the mirrors are fetched, that reads it.
  [[nodiscard]] const std::vector<RowRoute>& routes() const noexcept { return routes_; }

 private:
  [[nodiscard]] RowsByPeer ask_owners(const data::Team& team, std::span<const RowIndex> rows, const auto& note) const;

  TrainingRun* run_;
  Side side_;
  bool is_fetched_;
  std::vector<std::shared_ptr<const std::vector<RowIndex>>> rows_;
  RowStore table_;
  std::vector<RowRoute> routes_;
};

/// Returns the rows of the other side that the own rows of `side` name, also in held-out ratings. If these are nearly
/// all, it returns all, which costs little more and saves fetching the items for rankings.
[[nodiscard]] RowSet named_rows(TrainingRun& run, Side side);

}  // namespace concerto
