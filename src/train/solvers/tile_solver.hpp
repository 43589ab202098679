// How a tile of items is solved when every worker has only the entries of its own users.
//
// A tile takes one or more passes. In a pass, every worker computes sums over its entries for all items of the tile.
// Each worker gets the totals of a slice of the tile and computes results from them, which all workers then apply.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>

#include "concerto/base/thread_pool.hpp"

#include "compute/device.hpp"

namespace concerto {

/// What the tiles of a sweep share. It outlives their solvers.
struct TileInputs {
  Backend* backend = nullptr;
  std::uint32_t workers = 1;
  std::uint32_t worker = 0;
  RowIndex users = 0;  ///< The number of users on all workers.
  std::function<const FactorTable&()> host_items;
  TileProblem problem{};
  std::vector<EntryIndex> counts{};    ///< by item, over all users; valid in own slices
  std::unique_ptr<Buffer> prepared{};  ///< Keeps alive what RowSolver::begin_tiles() has put into `problem`.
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
  pool != nullptr&& count > kItemsOfTask ? pool->parallel_for(count, kItemsOfTask, visit_range)
                                         : visit_range(0, count, 0);
}

/// `parts` has the sums of one worker after the other. `totals` may be the first of them.
void add_in_worker_order(const TileInputs& inputs, std::span<const float> parts, std::span<float> totals);

/// Returns `on_host`, or on a GPU a solver with the same layouts that runs the kernels which `make` returns.
[[nodiscard]] std::unique_ptr<TileSolver> on_backend(const TileInputs& inputs, std::unique_ptr<TileSolver> on_host,
                                                     std::unique_ptr<DeviceTile> (Device::*make)());

}  // namespace concerto
