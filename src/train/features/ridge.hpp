// Ridge regression from sparse features to factors. The map B minimizes sum_i w_i |y_i - B g_i|^2 + ridge * |B|^2.
//
// It runs conjugate gradient with a diagonal preconditioner, starting from the previous solution. A step takes two
// passes over the features for each slice of 16 columns, and never forms a features x features matrix. Besides B, it
// needs three arrays as wide as one slice. Results do not depend on the number of threads.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "concerto/data/ratings.hpp"
#include "concerto/model/factors.hpp"

#include "base/thread_pool.hpp"
#include "compute/device_ridge.hpp"

namespace concerto {

/// The encoded features of all rows of a side, in CSR and CSC form. Rows without interactions have no features.
struct RowFeatures {
  CompressedMatrix by_row;
  CompressedMatrix by_feature;
  /// True if all interactions are known to be positive, so a row's length equals its count of positives.
  bool has_only_positives = false;
};

class Ridge {
 public:
  static constexpr std::size_t kWidth = RidgeProblem::kSliceWidth;
  struct alignas(64) Slice {
    std::array<float, kWidth> at{};
  };

  /// `shape` is the shape of the factor matrix, whose bias counts as one more column. The ridge coefficient is
  /// `regularization` times the mean of the positive `weights`. `on_pass` is called after each pass over the features.
  Ridge(std::shared_ptr<const RowFeatures> features, std::vector<float> weights, const TableShape& shape,
        double regularization, unsigned threads, std::function<void()> on_pass = {});

  /// Takes up to `steps` conjugate gradient steps, with `rows` as the regression targets.
  void fit(const FactorTable& rows, std::uint32_t steps) { fit(&rows, {}, steps); }
  /// Takes up to `steps` conjugate gradient steps for a precomputed right side, to which `add_right_side` has added all
  /// rows.
  void fit(std::span<const float> right_side, std::uint32_t steps) { fit(nullptr, right_side, steps); }
  [[nodiscard]] std::size_t right_side_floats() const noexcept;
  /// Adds the contribution of `rows` to `right_side`. Their factors are in `table`, starting at row `place`.
  void add_right_side(const FactorTable& table, RowIndex place, RowRange rows, std::span<float> right_side);

  /// Writes scale * B g for `rows` into `table`, starting at row `place`.
  void predict(RowRange rows, FactorTable& table, RowIndex place, float scale);
  /// Returns a copy of this regression on a GPU, with B set to zero.
  [[nodiscard]] std::unique_ptr<DeviceRidge> copy_to(Device& device, float strength, const Objective& objective) const;
  /// Replaces the coefficients B by those of `from`, which must come from `copy_to`.
  void download_coefficients(Backend& backend, DeviceRidge& from);
  /// Returns B with a row for each feature, and frees this object's copy of it.
  [[nodiscard]] FactorTable take_coefficients() &&;

  [[nodiscard]] std::span<const float> weights() const noexcept { return weights_; }
  /// Returns ridge * |B|^2, with the bias column weighted by `of_biases` and the other columns by `of_factors`.
  [[nodiscard]] double penalty(double of_factors, double of_biases) const;

 private:
  using Slices = std::vector<Slice>;
  using Sums = std::array<double, kWidth>;

  void fit(const FactorTable* rows, std::span<const float> right_side, std::uint32_t steps);
  void run_conjugate_gradient(Slices& map, Slices& residual, Slices& direction, Slices& of_rows, std::uint32_t steps);
  /// Calls `visit(row, product, sums)` for each of `rows` of `matrix * vectors`, and returns the total that the calls
  /// add to `sums`.
  template <class Visit>
  Sums multiply(const CompressedRows& matrix, RowRange rows, const Slices& vectors, const Visit& visit);
  template <class Visit>
  Sums sum_over(RowRange rows, std::size_t grain, const Visit& visit);

  std::shared_ptr<const RowFeatures> features_;
  std::vector<float> weights_;
  TableShape shape_;
  float ridge_ = 0.0F;
  std::vector<float> inverse_diagonal_;
  std::vector<Slices> map_;  ///< The coefficients B, indexed by slice of 16 columns and then by feature.
  ThreadPool pool_;
  std::function<void()> on_pass_;
};

}  // namespace concerto
