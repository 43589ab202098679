// ALS with side features. Each row is regularized towards its prior, a linear function of its features, instead of
// zero.
//
// With the strength s and the prior p = s B g, a row y has the penalty |y - p|^2 + (1 / s - 1) |p|^2. Without the
// second term, factors that follow frequent features would be almost unpenalized, and would crowd out the information
// specific to each row.
//
// The map B of a side is refitted at the start of the side's sweep. It is only a cache of the regression of the rows on
// their features, so checkpoints and recovery do not carry it. A worker that has no map yet fits it with more steps,
// except in epoch 2, when training from scratch fits its first map. Workers that hold only their own rows fit one map
// together.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "data/local_rows.hpp"
#include "train/features/ridge.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Returns the regression of the rows `own` of a side on their features, as the constructor of `Ridge` describes it.
/// For ALS, the weight of a row is proportional to its penalty. Only the interactions of these rows are read, if any.
[[nodiscard]] std::unique_ptr<Ridge> make_regression(const Dataset& data, Side side,
                                                     std::shared_ptr<const RowFeatures> features,
                                                     const TrainOptions& options, const std::vector<RowRange>& own,
                                                     const data::Team& team = {}, std::function<void()> on_pass = {});

/// Returns the GPU memory in bytes that the priors need if the backend has `users` and `items` rows. It is 0 without
/// priors.
[[nodiscard]] std::uint64_t priors_device_bytes(const TrainOptions& options, RowIndex users, RowIndex items);

/// The priors of one side. If the side has no features, or the solver does not support priors, every method does
/// nothing and the returned matrices are null.
class RowPriors {
 public:
  /// Returns the current factors on the host. It is called only if they are needed, because a GPU must download them.
  using HostRows = std::function<const FactorTable&()>;

  /// The rows in `lost` are excluded from the regression. All priors are zero until the regression is fitted. `data`
  /// must outlive this object.
  RowPriors(const Dataset& data, Side side, const TrainOptions& options, HostRows rows,
            std::span<const RowRange> lost = {}, std::function<void()> on_pass = {});

  [[nodiscard]] bool is_used() const noexcept { return ridge_ != nullptr; }

  /// The backend's factor matrix and its local row indices.
  struct BackendRows {
    const Buffer& table;
    const LocalRows& numbers;
  };
  /// If `backend` is a GPU, moves the regression there. The `sums` arguments of the other methods must then be in
  /// device memory.
  void use_backend(Backend& backend, std::function<BackendRows()> rows);
  /// Saves the regression coefficients on the GPU, which a failed exchange can corrupt, and returns a function that
  /// restores them.
  [[nodiscard]] std::function<void()> save_coefficients();

  /// From now on, regresses only the rows `own`, together with the other members of `team`. `sum` adds up arrays over
  /// them. If any member had a map, they fit it anew, so that all have the same. All members call this together.
  void share(const std::vector<RowRange>& own, const data::Team& team, SumOverWorkers sum);
  /// Refits the regression coefficients. `epoch` is the epoch whose sweep is about to start, or 0 outside a sweep.
  void fit(std::uint32_t epoch = 0);

  /// Returns a partial matrix with the priors of the rows `own`, at the local indices given by `numbers`. It is valid
  /// until the next call.
  [[nodiscard]] const FactorTable* priors_for(const std::vector<RowRange>& own, const LocalRows& numbers = {});

  /// Returns the priors of single rows, in their order.
  [[nodiscard]] std::unique_ptr<FactorTable> priors_of(std::span<const RowIndex> rows);

  /// Attaches the priors of the rows `own` to `moved`. They are valid until the next call.
  void attach_to(MovedSide& moved, const std::vector<RowRange>& own, const LocalRows& numbers = {});
  /// Converts rows of the regression to the numbers that `add_to_sums` takes.
  [[nodiscard]] std::vector<RowIndex> places_of(std::vector<RowIndex> rows) const;
  /// Adds the priors of `places`, which are part of a `RowList`, to their summed systems of `floats` floats each. In
  /// each system, the right side begins at offset `right`, and the right side of the bias is the last float.
  void add_to_sums(std::span<const RowIndex> places, std::span<float> sums, std::size_t floats, std::size_t right);
  /// Returns the amount by which the priors change the penalty of `rows`, which must lie within `own`. The penalty of
  /// the regression coefficients is counted with the range that contains row 0.
  ///
  /// On a GPU, only the sum over all ranges is meaningful: the first range of `own` gets the total, and the others get
  /// 0.
  [[nodiscard]] double penalty_change(RowRange rows, const std::vector<RowRange>& own, const LocalRows& numbers = {});

 private:
  /// Invalidates the cached priors, and returns the number of conjugate gradient steps to take.
  std::uint32_t begin_fit(std::uint32_t epoch);
  [[nodiscard]] DeviceRidge& device_ridge();
  [[nodiscard]] std::vector<RowRun> to_row_runs(std::span<const RowRange> ranges) const;

  Objective objective_;
  TableShape shape_;
  float strength_;
  HostRows rows_;
  std::function<std::unique_ptr<Ridge>(const std::vector<RowRange>& own, const data::Team& team)> make_ridge_;
  std::unique_ptr<Ridge> ridge_;
  SumOverWorkers sum_;
  bool is_fitted_ = false;
  FactorTable priors_;
  std::vector<RowRange> predicted_;  ///< The rows of `priors_` that are up to date.

  Backend* gpu_ = nullptr;
  std::function<BackendRows()> backend_rows_;
  std::unique_ptr<DeviceRidge> on_device_;
  const Buffer* device_priors_ = nullptr;
  std::vector<RowRun> predicted_on_device_;
  bool is_host_map_stale_ = false;
};

}  // namespace concerto
