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

class RowPriors {
 public:
  /// Returns null if the side has no features, or if the solver takes no priors. The map is not fitted to `lost` rows.
  [[nodiscard]] static std::shared_ptr<RowPriors> make(const Dataset& data, Side side, const TrainOptions& options,
                                                       std::span<const RowRange> lost = {},
                                                       std::function<void()> on_pass = {});
  RowPriors(const TrainOptions& options, Side side, const std::vector<float>& weights, std::function<void()> on_pass);

  /// Until the map is fitted, all priors are zero.
  [[nodiscard]] bool is_fitted() const noexcept { return is_fitted_; }
  /// Refits the map to all rows before the sweep of `epoch`, or with 0 outside a sweep.
  void fit(const FactorTable& rows, std::uint32_t epoch = 0);
  /// Refits the map if each of `workers` has only its `own` rows. It uses the totals that take_sums() has received.
  void fit_shared(const FactorTable& rows, std::span<const RowRange> own, Rank workers, std::uint32_t epoch);
  [[nodiscard]] std::vector<float> sums_over(const FactorTable& rows, std::span<const RowRange> own);
  void take_sums(std::vector<float> sums) { sums_ = std::move(sums); }

  /// Returns the priors of `rows` as a table of their own.
  [[nodiscard]] FactorTable of(RowRange rows);
  /// Returns a partial table that holds the priors of `own` rows under the backend's `numbers`, until the next call.
  [[nodiscard]] const FactorTable& of(const std::vector<RowRange>& own, const LocalRows& numbers);

  /// Adds the priors of some items to their sums, which have `floats` floats each. The right side begins at `right`,
  /// and that of the bias is the last float.
  void add_to_sums(RowRange items, std::span<float> sums, std::size_t floats, std::size_t right);
  /// Returns what the priors add to the penalty of `rows`, whose priors begin at row `first` of `priors`. Row 0 also
  /// accounts for the penalty of the map.
  [[nodiscard]] double penalty_change(const FactorTable& factors, RowRange rows, const FactorTable& priors,
                                      RowIndex first) const;

 private:
  /// Returns the number of steps to take.
  std::uint32_t begin_fit(std::uint32_t epoch);

  Objective objective_;
  TableShape shape_;
  float strength_;
  Ridge ridge_;
  bool is_fitted_ = false;
  std::vector<float> sums_;
  FactorTable priors_;
  std::vector<RowRange> predicted_;  ///< the rows in `priors_` that are current
};

}  // namespace concerto
