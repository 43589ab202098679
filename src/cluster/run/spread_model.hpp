// A worker's part of the trained factors, whose matrices may be partitioned. They stay as training left them, so that
// the steps after training can begin again if a worker is lost. The rows that are lost with it are made again.
#pragma once

#include <array>
#include <cstddef>

#include "concerto/model/model.hpp"

#include "cluster/recovery/lost_blocks.hpp"
#include "machine/memory.hpp"

namespace concerto {

class SpreadModel {
 public:
  /// Takes both matrices out of `model`.
  SpreadModel(Model& model, LostRowProblem problem, MirrorCopy mirrors);
  SpreadModel(const SpreadModel&) = delete;
  SpreadModel& operator=(const SpreadModel&) = delete;

  /// Assigns each block of a partitioned matrix to a member that holds it, preferably its owner. Blocks that no member
  /// holds are made again by their owners, and their number is returned. All members call this together.
  std::size_t locate(ShardPlan& plan, const data::Team& team);
  /// Lets the readers return all rows, without other workers. Throws Error{kOutOfMemory} if the shorter side does not
  /// fit `budget`.
  void complete_alone(const MemoryBudget& budget);

  /// Gives `model` the trained factors, and removes its adjustments and features. It reads a partitioned side on
  /// demand. This object must outlive that use of the model, and whole users must not be changed in place.
  void restore(Model& model);

 private:
  struct Table {
    FactorTable held;
    RowReader read{};  ///< If it is set, it returns all rows.
  };
  [[nodiscard]] Table& table(Side side) { return tables_.at(static_cast<std::size_t>(side)); }
  [[nodiscard]] bool has_mirrors() { return table(other_side(problem_.home)).held.is_partial(); }
  void recompute(const ShardPlan& plan, const data::Team& team);
  void solve_missing_rows_on_demand();

  LostRowProblem problem_;
  MirrorCopy mirrors_;
  std::array<Table, 2> tables_;
};

}  // namespace concerto
