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

#include "train/features/ridge.hpp"
#include "train/training_run.hpp"

namespace concerto {

/// The weight of each row of a side in the regression. For ALS it is proportional to the row's penalty.
[[nodiscard]] std::vector<float> regression_weights(const Dataset& data, Side side, const TrainOptions& options);

class RowPriors {
 public:
  /// The priors of a side, which the first call makes. Null if the run does not use any.
  [[nodiscard]] static RowPriors* of(TrainingRun& run, Side side);
  RowPriors(TrainingRun& run, Side side);

  /// Refits the map to the present rows.
  void begin_sweep();
  /// Solves own rows, like queue_rows.
  void solve(std::span<const RowRange> ranges, const Buffer* gram, double momentum);

  /// If the users are apart, the workers add up these sums over their own users, and pass the total to take_sums.
  [[nodiscard]] std::vector<float> own_sums();
  void take_sums(std::vector<float> sums) { sums_ = std::move(sums); }
  /// Adds the priors of some items to their sums, which have `floats` floats each. The right side begins at `right`,
  /// and that of the bias is the last float.
  void add_to_sums(RowRange items, std::span<float> sums, std::size_t floats, std::size_t right);

  /// What the priors change in the penalty of own rows. Row 0 also accounts for the penalty of the map.
  [[nodiscard]] double penalty_change(RowRange rows);

 private:
  /// Under the backend's row numbers. It holds own rows.
  const FactorTable& own_priors();

  TrainingRun& run_;
  Side side_;
  float strength_;
  Ridge ridge_;
  bool is_fitted_ = false;
  std::vector<float> sums_;
  FactorTable priors_;
  std::vector<RowRange> predicted_;  ///< the rows in `priors_` that are current
  std::vector<float> packed_gram_;   ///< of the fixed side, once a step of this sweep has needed it
};

}  // namespace concerto
