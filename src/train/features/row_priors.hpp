// ALS with side features: each row is regularized towards a linear map of its features, its prior, instead of zero.
//
// With the strength s and the prior p = s B g, a row y has the penalty |y - p|^2 + (1 / s - 1) |p|^2. The second term
// keeps factors that follow frequent features from being almost free, which would crowd out what is known of each row.
//
// The map of a side is refitted at the start of the side's sweep. It is only a cache of the regression of the rows on
// their features, so checkpoints and recovery do not carry it. A worker that has none fits it with more steps.
#pragma once

#include <span>
#include <vector>

#include "concerto/data/local_rows.hpp"
#include "concerto/train/trainer.hpp"

#include "train/features/ridge.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {

/// The weight of each row of a side in the regression. For ALS it is proportional to the row's penalty.
[[nodiscard]] std::vector<float> regression_weights(const Dataset& data, Side side, const RowFeatures& features,
                                                    const TrainOptions& options);

/// The GPU memory that the priors of a run take, if the backend has so many rows of each side. It is 0 without priors.
[[nodiscard]] std::uint64_t priors_device_bytes(const TrainOptions& options, RowIndex users, RowIndex items);

/// If a side has no features, or the solver takes no priors, every method does nothing and the tables are null.
class RowPriors {
 public:
  /// Returns the present rows on the host. It is called only if they are needed, because a GPU must download them.
  using HostRows = std::function<const FactorTable&()>;

  /// The map is not fitted to `lost` rows. Until it is fitted, all priors are zero.
  RowPriors(const Dataset& data, Side side, const TrainOptions& options, HostRows rows,
            std::span<const RowRange> lost = {}, std::function<void()> on_pass = {});

  [[nodiscard]] bool is_used() const noexcept { return ridge_ != nullptr; }

  /// The rows as the backend has them.
  struct BackendRows {
    const Buffer& table;
    const LocalRows& numbers;
  };
  /// If the backend is a GPU, the regression runs there from now on, and all sums are in its memory.
  void use_backend(Backend& backend, std::function<BackendRows()> rows);
  /// Returns a function that restores the present map of a GPU, which a failed exchange can spoil.
  [[nodiscard]] std::function<void()> save_map();

  /// Refits the map to all rows before the sweep of `epoch`, or with 0 outside a sweep.
  void fit(std::uint32_t epoch = 0);
  /// Refits the map if each of `workers` has only its `own` rows. It uses the totals that take_sums() has received.
  void fit_shared(std::span<const RowRange> own, Rank workers, std::uint32_t epoch);
  [[nodiscard]] std::size_t sum_floats() const noexcept { return ridge_ ? ridge_->right_side_floats() : 0; }
  void sum_over(std::span<const RowRange> own, std::span<float> sums, float scale = 1.0F);
  void take_sums(std::span<const float> sums);

  /// Returns a partial table that holds the priors of `own` rows under the backend's `numbers`, until the next call.
  [[nodiscard]] const FactorTable* of(const std::vector<RowRange>& own, const LocalRows& numbers = {});

  /// Gives a step of training the priors of `own` rows, until the next call.
  void give_to(MovedSide& moved, const std::vector<RowRange>& own, const LocalRows& numbers = {});
  /// Adds the priors of some items to their sums, which have `floats` floats each. The right side begins at `right`,
  /// and that of the bias is the last float.
  void add_to_sums(RowRange items, std::span<float> sums, std::size_t floats, std::size_t right);
  /// Returns what the priors add to the penalty of `rows`, which are among `own`. Row 0 also accounts for the map.
  /// A GPU instead returns the total of all `own` rows for those that come first.
  [[nodiscard]] double penalty_change(RowRange rows, const std::vector<RowRange>& own, const LocalRows& numbers = {});

 private:
  /// Returns the number of steps to take.
  std::uint32_t begin_fit(std::uint32_t epoch);
  [[nodiscard]] DeviceRidge& on_device();
  [[nodiscard]] std::vector<RowRun> runs_of(std::span<const RowRange> ranges) const;
  /// Makes room for the sums to which fit_to_sums() will fit the map.
  [[nodiscard]] std::span<float> new_sums();
  void fit_to_sums(std::uint32_t epoch);

  Objective objective_;
  TableShape shape_;
  float strength_;
  HostRows rows_;
  std::unique_ptr<Ridge> ridge_;
  bool is_fitted_ = false;
  std::span<float> sums_;  ///< in one of the next two, until they are used
  std::vector<float> host_sums_;
  std::unique_ptr<DeviceMemory> device_sums_;
  FactorTable priors_;
  std::vector<RowRange> predicted_;  ///< the rows in `priors_` that are current

  Backend* gpu_ = nullptr;
  std::function<BackendRows()> backend_rows_;
  std::unique_ptr<DeviceRidge> on_device_;
  const Buffer* device_priors_ = nullptr;
  std::vector<RowRun> predicted_on_device_;
  bool is_host_map_stale_ = false;
};

}  // namespace concerto
