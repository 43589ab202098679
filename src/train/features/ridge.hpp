// Ridge regression from sparse features to factors. The map B minimizes sum_i w_i |y_i - B g_i|^2 + ridge * |B|^2.
//
// It runs conjugate gradient with a diagonal preconditioner, starting from the previous solution. A step takes two
// passes over the features for each slice of 16 columns, and never forms a features x features matrix. Besides B, it
// needs four arrays as wide as one slice. Results do not depend on the number of threads.
//
// The workers of a team each pass over their own rows, and each step adds up one array of the size of B over the team.
// They therefore advance all slices together, and need three arrays of that size.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "concerto/data/ratings.hpp"
#include "concerto/model/factors.hpp"

#include "base/team.hpp"
#include "base/thread_pool.hpp"
#include "compute/device_ridge.hpp"
#include "data/local_rows.hpp"

namespace concerto {

/// The encoded features of all rows of a side. Rows without interactions have no features.
struct RowFeatures {
  CompressedMatrix by_row;
  /// True if all interactions are known to be positive, so a row's length equals its count of positives.
  bool has_only_positives = false;
};

class Ridge {
 public:
  static constexpr std::size_t kWidth = RidgeProblem::kSliceWidth;
  struct alignas(64) Slice {
    std::array<float, kWidth> at{};
  };

  /// Regresses the rows `own`, which have the `weights`, together with those of the other members of `team`. All
  /// members call this and `fit` together. `shape` is the shape of the factor matrix, whose bias counts as one more
  /// column. The ridge coefficient is `regularization` times the mean of the positive weights. `on_pass` is called
  /// after each pass over the features.
  Ridge(std::shared_ptr<const RowFeatures> features, std::vector<RowRange> own, std::vector<float> weights,
        const TableShape& shape, double regularization, unsigned threads, data::Team team = {},
        std::function<void()> on_pass = {});

  /// Takes up to `steps` conjugate gradient steps, with `rows` as the regression targets. If `sum` is set, it takes the
  /// place of the team's sums, and is called `steps` + 1 times even after convergence, because GPUs do the same.
  void fit(const FactorTable& rows, std::uint32_t steps, const SumOverWorkers& sum = {}) { fit(&rows, {}, steps, sum); }
  /// Fits to targets that are read on demand. Each row is read once.
  void fit(const RowReader& read, std::uint32_t steps);

  /// Writes scale * B g for `rows`, which need not be own ones, into `table`, starting at row `place`.
  void predict(RowRange rows, FactorTable& table, RowIndex place, float scale);
  /// Returns a copy of this regression on a GPU, with B set to zero.
  [[nodiscard]] std::unique_ptr<DeviceRidge> copy_to(Device& device, float strength, const Objective& objective) const;
  /// Replaces the coefficients B by those of `from`, which must come from `copy_to`.
  void download_coefficients(Backend& backend, DeviceRidge& from);
  /// Returns B with a row for each feature, and frees this object's copy of it.
  [[nodiscard]] FactorTable take_coefficients() &&;

  /// Numbers the own rows, as the copy on a GPU knows them.
  [[nodiscard]] const LocalRows& numbers() const noexcept { return numbers_; }
  [[nodiscard]] float weight(RowIndex row) const noexcept { return weights_[numbers_.local(row)]; }
  /// Returns ridge * |B|^2, with the bias column weighted by `of_biases` and the other columns by `of_factors`.
  [[nodiscard]] double penalty(double of_factors, double of_biases) const;

 private:
  using Slices = std::vector<Slice>;
  using Sums = std::array<double, kWidth>;

  struct Search;

  /// Either `rows` has the targets, or `images` has the product of all slices with -G^T W.
  void fit(const FactorTable* rows, Slices images, std::uint32_t steps, const SumOverWorkers& sum);
  Sums multiply_rows(const Slices& vectors, const FactorTable* targets, std::size_t slice, Slices& of_rows);
  void advance(Search& search, std::span<const Slice> image, Slices& map, std::uint32_t step);
  /// Calls `visit(row, product, sums)` for each of `rows` of `matrix * vectors`, and returns the total that the calls
  /// add to `sums`.
  template <class Visit>
  Sums multiply(const CompressedRows& matrix, RowRange rows, const Slices& vectors, const Visit& visit);
  template <class Visit>
  Sums sum_over(RowRange rows, std::size_t grain, const Visit& visit);

  std::shared_ptr<const RowFeatures> features_;
  data::Team team_;
  LocalRows numbers_;
  SharedRows by_row_;  ///< The features of the own rows.
  CompressedMatrix by_feature_;
  std::vector<float> weights_;
  TableShape shape_;
  float ridge_ = 0.0F;
  std::vector<float> inverse_diagonal_;
  std::vector<Slices> map_;  ///< The coefficients B, indexed by slice of 16 columns and then by feature.
  ThreadPool pool_;
  std::function<void()> on_pass_;
};

}  // namespace concerto
