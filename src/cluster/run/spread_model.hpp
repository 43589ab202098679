// A worker's part of a trained model whose matrices may be partitioned. The model reads their rows on demand, and rows
// that are lost with a worker after training are made again.
#pragma once

#include <array>
#include <cstddef>
#include <memory>

#include "concerto/model/model.hpp"

#include "cluster/recovery/lost_blocks.hpp"
#include "machine/memory.hpp"

namespace concerto {

class SpreadModel {
 public:
  /// Replaces each partial matrix of `model` by a reader. Copies of the model share these readers.
  SpreadModel(Model& model, LostRowProblem problem, MirrorCopy mirrors);

  /// Assigns each block of a partitioned matrix to a member that holds it, preferably its owner. Blocks that no member
  /// holds are made again by their owners, and their number is returned. All members call this together.
  std::size_t locate(ShardPlan& plan, const data::Team& team);
  /// Lets the readers return all rows, without other workers. Throws Error{kOutOfMemory} if the shorter side does not
  /// fit `budget`.
  void complete_alone(const MemoryBudget& budget);

 private:
  struct Table {
    FactorTable held;  ///< Has no rows if the side is not partitioned.
    RowReader read{};  ///< If it is set, it returns all rows.
  };
  [[nodiscard]] Table& table(Side side) const { return tables_->at(static_cast<std::size_t>(side)); }
  [[nodiscard]] bool has_mirrors() const { return table(other_side(problem_.home)).held.is_partial(); }
  void recompute(const ShardPlan& plan, const data::Team& team);

  LostRowProblem problem_;
  MirrorCopy mirrors_;
  std::shared_ptr<std::array<Table, 2>> tables_ = std::make_shared<std::array<Table, 2>>();
};

/// Gives every worker all item factors, if the items are partitioned.
void gather_items(Model& model, const TableShards& items, const data::Team& team);

}  // namespace concerto
