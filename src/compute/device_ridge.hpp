// The regression of factors on side features (train/features/ridge.hpp) on a GPU. The map, which is the matrix of
// regression coefficients, and all sums stay on the device.
//
// Maps have the same layout as on the host: by slice of 16 columns, then by feature. The rows of a run are those of
// `RidgeProblem::by_row`, and its `offset` is the backend's index of the first. The methods queue their work without
// waiting for its results.
#pragma once

#include <functional>

#include "compute/device.hpp"

namespace concerto {

/// Replaces an array in the backend's memory by its sum over the workers.
using SumOverWorkers = std::function<void(std::span<float>)>;

/// The inputs of the regression, for this worker's rows. The arrays are in host memory, and are copied to the device.
struct RidgeProblem {
  static constexpr std::size_t kSliceWidth = 16;
  /// A slice of `kSliceWidth` columns has converged when each column's residual has fallen to this fraction of its
  /// initial value.
  static constexpr double kTolerance = 1e-2;

  CompressedRows by_row;
  CompressedRows by_feature;
  std::span<const float> weights;
  std::span<const float> inverse_diagonal;
  TableShape shape;
  float ridge = 0.0F;
  float strength = 1.0F;  ///< The factor by which a prediction is multiplied to give the prior.
  Objective objective{};
  bool has_first_row = true;  ///< Whether row 0 is that of the whole matrix, with which the map's penalty is counted.
};

class DeviceRidge {
 public:
  virtual ~DeviceRidge() = default;

  /// Returns the regression coefficients, which are initially zero.
  [[nodiscard]] virtual std::span<float> map() noexcept = 0;
  /// Fits the map to the rows of `table`, of which `runs` must cover all. Unless `sum` is empty, it is called
  /// `steps` + 1 times, as in `Ridge::fit`.
  virtual void fit(const Buffer& table, std::span<const RowRun> runs, std::uint32_t steps,
                   const SumOverWorkers& sum) = 0;
  /// Returns the priors of the rows in `runs`, for `Device::solve_ranges`. They are valid until the next call.
  [[nodiscard]] virtual const Buffer& predict(const Buffer& table, std::span<const RowRun> runs) = 0;
  /// The device versions of `RowPriors::add_to_sums` and `RowPriors::penalty_change`. `change` is increased by the
  /// result only during `Device::finish`.
  virtual void add_to_sums(std::span<const RowIndex> rows, std::span<float> sums, std::size_t floats,
                           std::size_t right) = 0;
  virtual void measure_penalty_change(const Buffer& table, std::span<const RowRun> runs, double& change) = 0;
};

}  // namespace concerto
