// Solves a tile (a range of items) in a job in which each worker holds only the interactions of its own users.
//
// A tile takes one or more passes. In a pass, every worker computes partial sums over its interactions for all items of
// the tile. Each worker receives the totals for one slice of the tile and computes results from them, which all workers
// then apply.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>

#include "base/thread_pool.hpp"
#include "compute/device.hpp"

namespace concerto {

/// The inputs that all tiles of a sweep share. They must outlive the tile solvers.
struct TileInputs {
  Backend* backend = nullptr;
  std::uint32_t workers = 1;
  std::uint32_t worker = 0;
  RowIndex users = 0;  ///< The total number of users over all workers.
  std::function<const FactorTable&()> host_items;
  TileProblem problem{};
  /// Each item's interaction count over all users. Only valid for this worker's slices.
  std::vector<EntryIndex> counts{};
  std::unique_ptr<Buffer> prepared{};  ///< Keeps alive what RowSolver::begin_tiles() has put into `problem`.
};

/// Works on one tile at a time, and does not modify the item factor matrix. On a GPU, all spans are in device memory.
class TileSolver {
 public:
  virtual ~TileSolver() = default;

  /// These return the number of floats per item in the sums and in the results of a pass.
  [[nodiscard]] virtual std::size_t sum_floats(std::uint32_t pass) const = 0;
  [[nodiscard]] virtual std::size_t result_floats(std::uint32_t pass) const = 0;

  virtual void sum(std::uint32_t pass, RowRange tile, std::span<float> sums) = 0;
  virtual void solve(std::uint32_t pass, RowRange slice, std::span<const float> totals, std::span<float> results) = 0;
  /// Applies the results for the whole tile. After the last pass, returns the new rows in the layout of `pack_rows()`.
  virtual std::span<const float> apply(std::uint32_t /*pass*/, std::span<const float> results) { return results; }
};

/// Calls `visit` for each of `count` items, on the threads of the backend if there is enough work.
template <class Visit>
void for_each_item(const TileInputs& inputs, std::size_t count, const Visit& visit) {
  constexpr std::size_t kItemsOfTask = 256;
  const auto visit_range = [&](std::size_t begin, std::size_t end, unsigned /*thread*/) {
    for (std::size_t k = begin; k < end; ++k) visit(static_cast<RowIndex>(k));
  };
  ThreadPool* const pool = inputs.backend->host_threads();
  if (pool == nullptr || count <= kItemsOfTask) return visit_range(0, count, 0);
  pool->parallel_for(count, kItemsOfTask, visit_range);
}

/// Adds up the workers' partial sums in worker order. `parts` holds them back to back, and `totals` may alias the first
/// part.
void add_in_worker_order(const TileInputs& inputs, std::span<const float> parts, std::span<float> totals);

/// Returns `on_host` on a CPU. On a GPU, returns a solver with the same data layouts that runs the kernels which `make`
/// creates.
[[nodiscard]] std::unique_ptr<TileSolver> tile_solver_for_backend(const TileInputs& inputs,
                                                                  std::unique_ptr<TileSolver> on_host,
                                                                  std::unique_ptr<DeviceTile> (Device::*make)());

}  // namespace concerto
