// The regression of factors on side features (train/features/ridge.hpp), with its map and all its sums on a GPU.
//
// Maps and right sides have the layout of the host: by slice of 16 columns, then by feature. The `offset` of a run is
// the number that its first row has in the backend. No method waits for the GPU.
#pragma once

#include "compute/device.hpp"

namespace concerto {

/// All of this is in host memory, and is copied.
struct RidgeProblem {
  static constexpr std::size_t kSliceWidth = 16;
  /// A slice has converged when the residuals of all its columns have fallen to this share of the first ones.
  static constexpr double kTolerance = 1e-2;

  CompressedRows by_row;
  CompressedRows by_feature;
  std::span<const float> weights;
  std::span<const float> inverse_diagonal;
  TableShape shape;
  float ridge = 0.0F;
  float strength = 1.0F;  ///< A prior is this multiple of the prediction.
  Objective objective{};
};

class DeviceRidge {
 public:
  virtual ~DeviceRidge() = default;

  /// It starts at zero.
  [[nodiscard]] virtual std::span<float> map() noexcept = 0;
  /// Sets `right_side` to `scale` times what these rows add to the normal equations.
  virtual void sum_right_side(const Buffer& table, std::span<const RowRun> runs, float scale,
                              std::span<float> right_side) = 0;
  virtual void fit(std::span<const float> right_side, std::uint32_t steps) = 0;
  /// Returns the priors of these rows of `table` for Device::solve_ranges(). They are valid until the next call.
  [[nodiscard]] virtual const Buffer& predict(const Buffer& table, std::span<const RowRun> runs) = 0;
  /// These two do what the methods of RowPriors do. Device::finish() adds to `change`.
  virtual void add_to_sums(RowRange rows, std::span<float> sums, std::size_t floats, std::size_t right) = 0;
  virtual void measure_penalty_change(const Buffer& table, std::span<const RowRun> runs, double& change) = 0;
};

}  // namespace concerto
