// The parts of solving a tile that run on the host or on a GPU, depending on the backend (see tile_solver.hpp).
#include "train/solvers/tile_solver.hpp"

#include <algorithm>
#include <utility>

namespace concerto {
namespace {

class DeviceSolver final : public TileSolver {
 public:
  DeviceSolver(const TileInputs& inputs, std::unique_ptr<TileSolver> on_host, std::unique_ptr<DeviceTile> tile)
      : inputs_(&inputs), on_host_(std::move(on_host)), tile_(std::move(tile)) {}

  [[nodiscard]] std::size_t sum_floats(std::uint32_t pass) const override { return on_host_->sum_floats(pass); }
  [[nodiscard]] std::size_t result_floats(std::uint32_t pass) const override { return on_host_->result_floats(pass); }

  void sum(std::uint32_t pass, RowRange tile, std::span<float> sums) override {
    tile_->sum(inputs_->problem, pass, tile, sums);
  }
  /// The kernels of the first pass also set up the tile.
  void skip_sum(std::uint32_t pass, RowRange tile, std::span<float> sums) override {
    if (pass == 0) sum(pass, tile, sums);
  }
  void solve(std::uint32_t pass, RowRange slice, std::span<const float> totals, std::span<float> results) override {
    tile_->solve(inputs_->problem, pass, slice, totals, results);
  }
  std::span<const float> apply(std::uint32_t pass, std::span<const float> results) override {
    return tile_->apply(inputs_->problem, pass, results);
  }

 private:
  const TileInputs* inputs_;
  std::unique_ptr<TileSolver> on_host_;
  std::unique_ptr<DeviceTile> tile_;
};

}  // namespace

std::unique_ptr<TileSolver> tile_solver_for_backend(const TileInputs& inputs, std::unique_ptr<TileSolver> on_host,
                                                    std::unique_ptr<DeviceTile> (Device::*make)()) {
  Device* const device = device_of(*inputs.backend);
  if (device == nullptr) return on_host;
  return std::make_unique<DeviceSolver>(inputs, std::move(on_host), (device->*make)());
}

}  // namespace concerto
