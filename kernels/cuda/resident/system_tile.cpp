// Solves a tile of items from linear systems that are summed over all workers. All data stays on the device.
#include <map>
#include <utility>
#include <vector>

#include "als/systems.hpp"
#include "core/cuda_backend.hpp"

namespace concerto::cuda {
namespace {

class SystemTile final : public DeviceTile {
 public:
  explicit SystemTile(CudaBackend& backend) : backend_(&backend) {}

  void sum(const TileProblem& problem, std::uint32_t /*pass*/, RowRange tile, std::span<float> sums) override {
    backend_->sum_systems_into({problem.ratings, problem.fixed, tile, problem.objective}, sums.data());
  }

  /// Solves a copy of the items in `slice`, because the item matrix must not change before all workers have their
  /// results.
  void solve(const TileProblem& problem, std::uint32_t /*pass*/, RowRange slice, std::span<const float> totals,
             std::span<float> results) override {
    const TableShape shape = buffer_as<TableBuffer>(problem.moved).shape;
    const auto copy = backend_->create_table({slice.size(), shape.rank, shape.biases});
    const RowRun in_items{slice, 0};
    const RowRun in_copy{{0, slice.size()}, 0};
    backend_->pack_rows(*problem.moved, {&in_items, 1}, false, results.data());
    backend_->unpack_rows(results.data(), {&in_copy, 1}, false, *copy);
    const SystemRows& rows = cached_system_rows(problem, slice);
    backend_->solve_systems_from({.target = copy.get(),
                                  .rows = in_copy.rows,
                                  .systems = totals,
                                  .counts = rows.counts,
                                  .gram = problem.gram,
                                  .objective = problem.objective,
                                  .inner = problem.inner,
                                  .cg_steps = problem.cg_steps,
                                  .momentum = problem.momentum,
                                  .cg_tolerance = problem.cg_tolerance,
                                  .variant = problem.variant},
                                 rows, true);
    backend_->pack_rows(*copy, {&in_copy, 1}, false, results.data());
  }

 private:
  const SystemRows& cached_system_rows(const TileProblem& problem, RowRange slice) {
    const std::pair key(slice.begin, slice.end);
    if (const auto known = slices_.find(key); known != slices_.end()) return known->second;
    const auto& all = buffer_as<RatingsBuffer>(problem.counts);
    std::vector<EntryIndex> counts;
    for (RowIndex r = slice.begin; r < slice.end; ++r) counts.push_back(all.host_offsets[r + 1] - all.host_offsets[r]);
    return slices_
        .try_emplace(key, backend_->pool(), backend_->stream(), 0, counts, all.column_count, problem.objective)
        .first->second;
  }

  CudaBackend* backend_;
  std::map<std::pair<RowIndex, RowIndex>, SystemRows> slices_;
};

}  // namespace

std::unique_ptr<DeviceTile> CudaBackend::make_system_tile() {
  return std::make_unique<SystemTile>(*this);
}

}  // namespace concerto::cuda
