// Hyperparameters that are derived from the data: the penalty, the weight of unobserved pairs, the scale of the initial
// factors, the learning rate and the number of epochs.
//
// The data contains noise, and the noise of a sparse matrix has singular values of up to about sigma (sqrt(n_u) +
// sqrt(n_i)), where n_u and n_i are the mean numbers of interactions per user and per item (Bandeira and van Handel
// 2016). A penalty P on both factors of a component reduces its singular value by P. Setting P to a fraction of that
// noise edge therefore removes most of the noise and keeps most of the signal. The fractions were tuned on ratings and
// clicks of many shapes. Real implicit feedback with short rows is far more clustered than such noise, and needs a
// smaller fraction.
#pragma once

#include <cstdint>
#include <string>

#include "concerto/config/config.hpp"

namespace concerto {

/// The statistics that the hyperparameters are derived from. They describe only the training set.
struct DataShape {
  std::uint64_t users = 0;  ///< The number of users with interactions.
  std::uint64_t items = 0;  ///< The number of items with interactions.
  std::uint64_t entries = 0;
  /// The mean absolute value of the interactions, or 1 if they have no values. Like `value_stddev`, it is estimated
  /// from a sample in which outliers are clamped.
  double value_size = 1.0;
  double value_stddev = 0.0;  ///< The standard deviation of the values, or 0 if there are none.
  /// The mean popularity (number of interactions) of an item, averaged over interactions instead of items, or 0 if
  /// unknown. It is far above the plain mean if a few items are very popular.
  double item_crowd = 0.0;
};

/// Returns `config` with the keys in `config.unnamed` chosen for data of this shape, rounded to three significant
/// digits. Keys that the user has set are unchanged. Has no side effects.
[[nodiscard]] Config fit_to_data(Config config, const DataShape& shape);

/// Replaces model.loss = "auto" with "squared" or "softmax", and removes the keys of the other loss.
[[nodiscard]] Config with_loss(Config config, const std::string& loss);

/// Returns `config` with each unset real-valued hyperparameter taken from `earlier`, if it has one, and removed from
/// `config.unnamed`. `solver.tolerance` is left unchanged.
[[nodiscard]] Config with_earlier_values(Config config, Config earlier);

/// Lists the keys in `config.unnamed` that affect this run, except `model.rank`, as "model.biases = true,
/// model.regularization = 0.41, ...". Returns an empty string if there are none.
[[nodiscard]] std::string describe_unnamed(Config config);

}  // namespace concerto
