// Solves items from the sums of the workers' partial linear systems (see tile_solver.hpp).
#include "compute/row_copies.hpp"
#include "train/solvers/squared/solver.hpp"
#include "train/solvers/tile_solver.hpp"

namespace concerto {
namespace {

class SystemSolver final : public TileSolver {
 public:
  SystemSolver(const TileInputs& inputs, const TrainOptions& options)
      : inputs_(&inputs), shape_{0, options.rank, options.objective.biases} {}

  [[nodiscard]] std::size_t sum_floats(std::uint32_t /*pass*/) const override {
    return SystemLayout{shape_.rank, shape_.biases}.floats();
  }
  [[nodiscard]] std::size_t result_floats(std::uint32_t /*pass*/) const override {
    return shape_.rank + (shape_.biases ? 1 : 0);
  }

  void sum(std::uint32_t /*pass*/, RowRange tile, std::span<float> sums) override {
    const TileProblem& problem = inputs_->problem;
    inputs_->backend->sum_systems({problem.ratings, problem.fixed, tile, problem.objective}, sums);
  }

  void solve(std::uint32_t /*pass*/, RowRange slice, std::span<const float> totals, std::span<float> results) override {
    const TileProblem& problem = inputs_->problem;
    const RowRange all{0, slice.size()};
    FactorTable rows = FactorTable::for_overwrite({all.end, shape_.rank, shape_.biases});
    rows.copy_rows(inputs_->host_rows(), slice, 0);
    const std::unique_ptr<Buffer> target = upload_table(rows, *inputs_->backend);
    inputs_->backend->solve_systems({.target = target.get(),
                                     .rows = all,
                                     .systems = totals,
                                     .counts = std::span(inputs_->counts).subspan(slice.begin, slice.size()),
                                     .gram = problem.gram,
                                     .fixed_rows = inputs_->fixed_rows,
                                     .objective = problem.objective,
                                     .inner = problem.inner,
                                     .cg_steps = problem.cg_steps,
                                     .momentum = problem.momentum,
                                     .cg_tolerance = problem.cg_tolerance,
                                     .variant = problem.variant});
    inputs_->backend->read_rows(*target, all, rows);
    auto next = results.begin();
    for (RowIndex row = 0; row < all.end; ++row) {
      next = std::ranges::copy(rows.row(row), next).out;
      if (shape_.biases) *next++ = rows.bias(row);
    }
  }

 private:
  const TileInputs* inputs_;
  TableShape shape_;
};

}  // namespace

std::unique_ptr<TileSolver> make_system_tiles(const TileInputs& inputs, const TrainOptions& options) {
  return std::make_unique<SystemSolver>(inputs, options);
}

}  // namespace concerto
