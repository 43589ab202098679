// A tile solver whose arithmetic is done by the kernels of a GPU (see tile_solver.hpp).
#include <utility>

#include "cluster/sync/tile_solver.hpp"

namespace concerto {
namespace {

class DeviceSolver final : public TileSolver {
 public:
  DeviceSolver(const TileInputs& inputs, std::unique_ptr<TileSolver> on_host, std::unique_ptr<DeviceTile> tile)
      : inputs_(&inputs), on_host_(std::move(on_host)), tile_(std::move(tile)) {}

  [[nodiscard]] std::size_t sum_floats(std::uint32_t pass) const override { return on_host_->sum_floats(pass); }
  [[nodiscard]] std::size_t result_floats(std::uint32_t pass) const override { return on_host_->result_floats(pass); }

  void sum(std::uint32_t pass, RowRange tile, std::span<float> sums) override {
    tile_->sum(problem(), pass, tile, sums);
  }
  void solve(std::uint32_t pass, RowRange slice, std::span<const float> totals, std::span<float> results) override {
    tile_->solve(problem(), pass, slice, totals, results);
  }
  std::span<const float> apply(std::uint32_t pass, std::span<const float> results) override {
    return tile_->apply(problem(), pass, results);
  }

 private:
  [[nodiscard]] TileProblem problem() const {
    const TrainingRun& run = *inputs_->run;
    const SoftmaxStep softmax =
        inputs_->softmax ? inputs_->softmax->step(nullptr, nullptr, nullptr, {}) : SoftmaxStep{};
    return {.ratings = inputs_->ratings,
            .counts = inputs_->counts_on_device.get(),
            .users = &run.users.store.buffer(),
            .items = &run.items.store.buffer(),
            .gram = inputs_->gram,
            .objective = run.objective,
            .inner = run.options.inner,
            .cg_steps = run.options.cg_steps,
            .cg_tolerance = run.options.cg_tolerance,
            .momentum = run.momentum,
            .negatives = softmax.negatives,
            .terms = softmax.terms};
  }

  const TileInputs* inputs_;
  std::unique_ptr<TileSolver> on_host_;
  std::unique_ptr<DeviceTile> tile_;
};

}  // namespace

std::unique_ptr<TileSolver> make_device_solver(const TileInputs& inputs, std::unique_ptr<TileSolver> on_host,
                                               std::unique_ptr<DeviceTile> tile) {
  return std::make_unique<DeviceSolver>(inputs, std::move(on_host), std::move(tile));
}

}  // namespace concerto
