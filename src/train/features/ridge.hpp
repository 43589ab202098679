// Ridge regression from sparse features to factors: B minimizes sum_i w_i |y_i - B g_i|^2 + ridge * |B|^2.
//
// It runs conjugate gradient with a diagonal preconditioner, from the last solution. A step takes two passes over the
// features for each slice of 16 columns, and never forms a features x features matrix. Besides B, it needs three arrays
// as wide as one slice. Results do not depend on the number of threads.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/model/factors.hpp"

#include "compute/device_ridge.hpp"

namespace concerto {

/// The encoded features of all rows of a side, in both orientations. Rows without interactions have none.
struct RowFeatures {
  CompressedMatrix by_row;
  CompressedMatrix by_feature;
  bool has_only_likes = false;  ///< All interactions are known to be positive, so the lengths of the rows count them.
};

class Ridge {
 public:
  static constexpr std::size_t kWidth = RidgeProblem::kSliceWidth;
  struct alignas(64) Slice {
    std::array<float, kWidth> at{};
  };

  /// `shape` is that of the factors; their bias is one more column. The ridge is `regularization` times the mean of the
  /// positive `weights`. `on_pass` is called after each pass over the features.
  Ridge(std::shared_ptr<const RowFeatures> features, std::vector<float> weights, const TableShape& shape,
        double regularization, unsigned threads, std::function<void()> on_pass = {});

  /// Takes up to `steps` steps towards the solution for these rows.
  void fit(const FactorTable& rows, std::uint32_t steps);
  /// The same from the right side of the normal equations, to which add_right_side has added all rows.
  void fit(std::span<const float> right_side, std::uint32_t steps);
  [[nodiscard]] std::size_t right_side_floats() const noexcept;
  /// Adds `rows`, of which the first is row `place` of `table`.
  void add_right_side(const FactorTable& table, RowIndex place, RowRange rows, std::span<float> right_side);

  /// Writes scale * B g of `rows` into `table`, from row `place` on.
  void predict(RowRange rows, FactorTable& table, RowIndex place, float scale);
  /// Returns the same regression on a GPU, with a map of zeros.
  [[nodiscard]] std::unique_ptr<DeviceRidge> copy_to(Device& device, float strength, const Objective& objective) const;
  /// Replaces B by the map of such a copy.
  void download_map(Backend& backend, DeviceRidge& from);
  /// Returns B with a row for each feature, and leaves this object empty.
  [[nodiscard]] FactorTable take_map() &&;

  [[nodiscard]] std::span<const float> weights() const noexcept { return weights_; }
  /// ridge * |B|^2, where the column of the biases has the weight `of_biases` and the others `of_factors`.
  [[nodiscard]] double penalty(double of_factors, double of_biases) const;

 private:
  using Slices = std::vector<Slice>;
  using Sums = std::array<double, kWidth>;

  void fit(const FactorTable* rows, std::span<const float> right_side, std::uint32_t steps);
  void descend(Slices& map, Slices& residual, Slices& direction, Slices& of_rows, std::uint32_t steps);
  /// Calls `visit(row, product, sums)` with each row of `matrix * vectors`, and returns the total of the sums.
  template <class Visit>
  Sums multiply(const CompressedRows& matrix, RowRange rows, const Slices& vectors, const Visit& visit);
  template <class Visit>
  Sums sum_over(RowRange rows, std::size_t grain, const Visit& visit);

  std::shared_ptr<const RowFeatures> features_;
  std::vector<float> weights_;
  TableShape shape_;
  float ridge_ = 0.0F;
  std::vector<float> inverse_diagonal_;
  std::vector<Slices> map_;  ///< by slice and feature
  ThreadPool pool_;
  std::function<void()> on_pass_;
};

}  // namespace concerto
