// How a tile of items is solved when every worker has only the entries of its own users.
//
// A tile takes one or more passes. In a pass, every worker computes sums over its entries for all items of the tile.
// Each worker gets the totals of a slice of the tile and computes results from them, which all workers then apply.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

#include "train/softmax/sweep.hpp"
#include "train/training_run.hpp"

namespace concerto {

/// What the tiles of a sweep share. It outlives their solvers.
struct TileInputs {
  TrainingRun* run = nullptr;
  const Buffer* ratings = nullptr;  ///< the entries of own users, by item
  std::vector<EntryIndex> counts;   ///< by item, over all users; valid in own slices
  std::span<const float> gram;      ///< of all users, as its upper triangle; empty for explicit ratings
  std::unique_ptr<Buffer> counts_on_device;
  std::unique_ptr<SoftmaxSweep> softmax;  ///< with negatives among own users
};

/// Works on one tile at a time, and leaves the items' table alone. On a GPU, all floats are in device memory.
class TileSolver {
 public:
  virtual ~TileSolver() = default;

  /// Floats for each item in the sums and in the results of a pass.
  [[nodiscard]] virtual std::size_t sum_floats(std::uint32_t pass) const = 0;
  [[nodiscard]] virtual std::size_t result_floats(std::uint32_t pass) const = 0;

  virtual void sum(std::uint32_t pass, RowRange tile, std::span<float> sums) = 0;
  virtual void solve(std::uint32_t pass, RowRange slice, std::span<const float> totals, std::span<float> results) = 0;
  /// Takes the results of the whole tile. After the last pass, returns its new rows as pack_rows() lays them out.
  virtual std::span<const float> apply(std::uint32_t pass, std::span<const float> results) = 0;
};

/// One pass, whose sums are the items' linear systems.
[[nodiscard]] std::unique_ptr<TileSolver> make_system_solver(const TileInputs& inputs);
/// Conjugate gradient in cg_steps + 1 passes, whose sums are matrix-vector products.
[[nodiscard]] std::unique_ptr<TileSolver> make_gradient_solver(const TileInputs& inputs);
/// One pass, whose sums are the items' softmax gradients.
[[nodiscard]] std::unique_ptr<TileSolver> make_softmax_solver(const TileInputs& inputs);
/// Runs the kernels of `tile` instead of `on_host`, with the layouts of the latter.
[[nodiscard]] std::unique_ptr<TileSolver> make_device_solver(const TileInputs& inputs,
                                                             std::unique_ptr<TileSolver> on_host,
                                                             std::unique_ptr<DeviceTile> tile);

}  // namespace concerto
