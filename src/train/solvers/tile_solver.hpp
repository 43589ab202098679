// Solves a tile (a range of wide rows) in a job in which each worker holds only some of each row's interactions. The
// comments of the solvers call these rows items, which they usually are.
//
// A tile takes one or more passes. In a pass, every worker computes partial sums over its interactions for all rows of
// its tile. The owner of a slice of the tile receives the totals and computes results from them, which all workers that
// have these rows then apply.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>

#include "compute/device.hpp"
#include "train/backend_arrays.hpp"

namespace concerto {

/// The inputs that all tiles of a sweep share. They must outlive the tile solvers.
struct TileInputs {
  Backend* backend = nullptr;
  RowIndex fixed_rows = 0;                        ///< The number of rows of the whole fixed matrix.
  std::function<const FactorTable&()> host_rows;  ///< Returns `TileProblem::moved` in host memory.
  TileProblem problem{};
  /// Each row's interaction count over all workers. Only valid for this worker's slices.
  std::vector<EntryIndex> counts{};
  std::unique_ptr<Buffer> prepared{};  ///< Keeps alive what RowSolver::begin_tiles() has put into `problem`.
};

/// Works on one tile at a time, and does not modify `TileProblem::moved`. On a GPU, all spans are in device memory.
class TileSolver {
 public:
  virtual ~TileSolver() = default;

  /// These return the number of floats per item in the sums and in the results of a pass.
  [[nodiscard]] virtual std::size_t sum_floats(std::uint32_t pass) const = 0;
  [[nodiscard]] virtual std::size_t result_floats(std::uint32_t pass) const = 0;

  virtual void sum(std::uint32_t pass, RowRange tile, std::span<float> sums) = 0;
  /// Replaces `sum` in a pass to which this worker contributes nothing. It may overwrite `sums`.
  virtual void skip_sum(std::uint32_t /*pass*/, RowRange /*tile*/, std::span<float> /*sums*/) {}
  virtual void solve(std::uint32_t pass, RowRange slice, std::span<const float> totals, std::span<float> results) = 0;
  /// Applies the results for the whole tile. After the last pass, returns the new rows in the layout of `pack_rows()`.
  virtual std::span<const float> apply(std::uint32_t /*pass*/, std::span<const float> results) { return results; }
};

/// Returns `on_host` on a CPU. On a GPU, returns a solver with the same data layouts that runs the kernels which `make`
/// creates.
[[nodiscard]] std::unique_ptr<TileSolver> tile_solver_for_backend(const TileInputs& inputs,
                                                                  std::unique_ptr<TileSolver> on_host,
                                                                  std::unique_ptr<DeviceTile> (Device::*make)());

}  // namespace concerto
