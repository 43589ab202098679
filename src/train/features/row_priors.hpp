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

namespace concerto {

/// The weight of each row of a side in the regression. For ALS it is proportional to the row's penalty.
[[nodiscard]] std::vector<float> regression_weights(const Dataset& data, Side side, const TrainOptions& options);

/// If a side has no features, or the solver takes no priors, every method does nothing and the tables are null.
class RowPriors {
 public:
  /// Returns the present rows on the host. It is called only if they are needed, because a GPU must download them.
  using HostRows = std::function<const FactorTable&()>;

  /// The map is not fitted to `lost` rows. Until it is fitted, all priors are zero.
  RowPriors(const Dataset& data, Side side, const TrainOptions& options, HostRows rows,
            std::span<const RowRange> lost = {}, std::function<void()> on_pass = {});

  [[nodiscard]] bool is_used() const noexcept { return ridge_ != nullptr; }
  /// Refits the map to all rows before the sweep of `epoch`, or with 0 outside a sweep.
  void fit(std::uint32_t epoch = 0);
  /// Refits the map if each of `workers` has only its `own` rows. It uses the totals that take_sums() has received.
  void fit_shared(std::span<const RowRange> own, Rank workers, std::uint32_t epoch);
  [[nodiscard]] std::vector<float> sums_over(std::span<const RowRange> own);
  void take_sums(std::vector<float> sums) { sums_ = std::move(sums); }

  /// Returns a partial table that holds the priors of `own` rows under the backend's `numbers`, until the next call.
  [[nodiscard]] const FactorTable* of(const std::vector<RowRange>& own, const LocalRows& numbers = {});

  /// Adds the priors of some items to their sums, which have `floats` floats each. The right side begins at `right`,
  /// and that of the bias is the last float.
  void add_to_sums(RowRange items, std::span<float> sums, std::size_t floats, std::size_t right);
  /// Returns what the priors add to the penalty of `rows`, which are among `own`. Row 0 also accounts for the map.
  [[nodiscard]] double penalty_change(RowRange rows, const std::vector<RowRange>& own, const LocalRows& numbers = {});

 private:
  /// Returns the number of steps to take.
  std::uint32_t begin_fit(std::uint32_t epoch);

  Objective objective_;
  TableShape shape_;
  float strength_;
  HostRows rows_;
  std::unique_ptr<Ridge> ridge_;
  bool is_fitted_ = false;
  std::vector<float> sums_;
  FactorTable priors_;
  std::vector<RowRange> predicted_;  ///< the rows in `priors_` that are current
};

}  // namespace concerto
