// Moves items by the sum of the workers' softmax gradients (see tile_solver.hpp).
#include <algorithm>

#include "train/solvers/softmax/schedule.hpp"
#include "train/solvers/softmax/solver.hpp"
#include "train/solvers/tile_solver.hpp"

namespace concerto {
namespace {

class SoftmaxTiles final : public TileSolver {
 public:
  SoftmaxTiles(const TileInputs& inputs, std::uint32_t rank) : inputs_(&inputs), rank_(rank) {}

  [[nodiscard]] std::size_t sum_floats(std::uint32_t /*pass*/) const override { return softmax_sum_floats(rank_); }
  [[nodiscard]] std::size_t result_floats(std::uint32_t /*pass*/) const override { return rank_; }

  void sum(std::uint32_t /*pass*/, RowRange tile, std::span<float> sums) override {
    const TileProblem& problem = inputs_->problem;
    inputs_->backend->softmax_step(
        {problem.ratings, problem.fixed, problem.negatives, problem.moved, tile, problem.terms, sums});
  }

  void solve(std::uint32_t /*pass*/, RowRange slice, std::span<const float> totals, std::span<float> results) override {
    const FactorTable& items = inputs_->host_rows();
    const std::size_t floats = softmax_sum_floats(rank_);
    for_each_index(*inputs_->backend, slice.size(), [&](RowIndex k) {
      const std::span<float> row = results.subspan(std::size_t{k} * rank_, rank_);
      std::ranges::copy(items.row(slice.begin + k), row.begin());
      move_row(inputs_->problem.terms, totals.subspan(k * floats, floats), row);
    });
  }

 private:
  const TileInputs* inputs_;
  std::uint32_t rank_;
};

}  // namespace

void SoftmaxSolver::begin_tiles(const FixedSide& own, std::uint32_t epoch, TileInputs& inputs) const {
  inputs.problem.negatives = own.samples;
  inputs.problem.terms = softmax_terms(options_, Side::kItems, epoch);
}

std::unique_ptr<TileSolver> SoftmaxSolver::make_tile_solver(const TileInputs& inputs, bool /*sums_products*/) const {
  return tile_solver_for_backend(inputs, std::make_unique<SoftmaxTiles>(inputs, options_.rank),
                                 &Device::make_softmax_tile);
}

}  // namespace concerto
