// Moves items by the sum of the workers' softmax gradients (see tile_solver.hpp).
#include <algorithm>

#include "cluster/sync/tile_solver.hpp"
#include "train/softmax/sweep.hpp"

namespace concerto {
namespace {

class SoftmaxSolver final : public TileSolver {
 public:
  explicit SoftmaxSolver(const TileInputs& inputs) : inputs_(&inputs), rank_(inputs.run->options.rank) {}

  [[nodiscard]] std::size_t sum_floats(std::uint32_t /*pass*/) const override { return softmax_sum_floats(rank_); }
  [[nodiscard]] std::size_t result_floats(std::uint32_t /*pass*/) const override { return rank_; }

  void sum(std::uint32_t /*pass*/, RowRange tile, std::span<float> sums) override {
    TrainingRun& run = *inputs_->run;
    SoftmaxStep step =
        inputs_->softmax->step(inputs_->ratings, &run.users.store.buffer(), &run.items.store.buffer(), tile);
    step.sums = sums;
    run.backend.softmax_step(step);
  }

  void solve(std::uint32_t /*pass*/, RowRange slice, std::span<const float> totals, std::span<float> results) override {
    const FactorTable& items = inputs_->run->items.store.factors();
    const std::size_t floats = softmax_sum_floats(rank_);
    for (RowIndex k = 0; k < slice.size(); ++k) {
      const std::span<float> row = results.subspan(std::size_t{k} * rank_, rank_);
      std::ranges::copy(items.row(slice.begin + k), row.begin());
      move_row(inputs_->softmax->terms(), totals.subspan(k * floats, floats), row);
    }
  }

  std::span<const float> apply(std::uint32_t /*pass*/, std::span<const float> results) override { return results; }

 private:
  const TileInputs* inputs_;
  std::uint32_t rank_;
};

}  // namespace

std::unique_ptr<TileSolver> make_softmax_solver(const TileInputs& inputs) {
  return std::make_unique<SoftmaxSolver>(inputs);
}

}  // namespace concerto
