// The hyperparameter search. It decides which settings to try next and which were best. A callback trains and scores
// each trial, so that the search can be tested without data.
//
// Each round tries steps away from a center, which starts at the data-dependent defaults. All points of a round are
// trained for a few epochs. The center and the best third are then trained for longer, and so on (successive halving;
// Jamieson and Talwalkar 2016). SGD and the softmax loss always train for all epochs, because their early epochs say
// little about the result. The winner becomes the next center. If the center wins, the steps are halved.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "concerto/config/config.hpp"

#include "config/fit.hpp"

namespace concerto::tune {

/// A point in the search space, relative to the data-dependent defaults. With the softmax loss, `regularization`
/// changes the temperature, `weight` the balance, and `exponent` model.popularity.
struct Point {
  std::size_t solver = 0;       ///< An index into `Space::bases`.
  double regularization = 1.0;  ///< Multiplies the penalty of a row of typical length.
  double weight = 1.0;          ///< Multiplies model.unobserved_weight or model.alpha.
  double exponent = 0.0;        ///< Is added to model.regularization_exponent.
  int rank_doublings = 0;
  int epoch_doublings = 0;
  double feature_regularization = 1.0;  ///< Multiplies model.feature_regularization.
  double cold_scale = 1.0;
  double feature_strength = 0.0;  ///< Is added to model.feature_strength.
  /// Compares with a tolerance, so that a step and its reverse lead to the same point despite rounding.
  friend bool operator==(const Point& a, const Point& b) noexcept;
};

/// The search space.
struct Space {
  std::vector<Config> bases;  ///< The data-dependent defaults for each solver that may be tried.
  DataShape shape;
  bool with_rank = false;    ///< Whether the number of factors is searched.
  bool with_epochs = false;  ///< Whether the number of epochs is searched. Only the softmax loss gains from that.
  /// Whether model.feature_regularization is searched, and with ALS also model.feature_strength.
  bool with_features = false;
  /// Whether model.cold_scale is searched. That requires cold and warm items to be ranked in one list.
  bool with_cold_scale = false;

  /// Returns the configuration at a point.
  [[nodiscard]] Config at(const Point& point) const;
  /// Returns the searched settings at a point, as pairs such as ("model.rank", "64").
  [[nodiscard]] std::vector<std::pair<std::string, std::string>> settings(const Point& point) const;
  /// Returns the point's coordinate for each searched setting, in the order of `settings()`. The coordinates show which
  /// settings the search changed. The values from `settings()` cannot show that, because they depend on each other.
  [[nodiscard]] std::vector<double> point_coordinates(const Point& point) const;
};

/// Returns the search space for the user's `config`. The solver and the number of factors are searched only if the user
/// did not set them.
[[nodiscard]] Space make_search_space(const Config& config, const DataShape& shape);

struct Trial {
  Point point;
  std::uint32_t epochs = 0;
  double score = 0.0;
  double seconds = 0.0;
};

/// Returns whether the score `a` beats `b` by more than a different validation set would change it.
[[nodiscard]] inline bool is_clearly_better(double a, double b, bool higher_is_better) {
  return higher_is_better ? a > 1.003 * b : a < 0.9995 * b;
}

/// Trains `config`, the configuration at `point`, for `epochs` epochs and scores it. Returns nothing if the time is up.
using ScoreTrial = std::function<std::optional<Trial>(const Point& point, const Config& config, std::uint32_t epochs)>;

struct Outcome {
  std::vector<Trial> trials;  ///< In the order in which they ran.
  std::size_t best = 0;  ///< An index into `trials`. It refers to the initial settings if no trial is clearly better.
  bool has_converged = false;  ///< Whether the search converged before the time was up.
  /// Returns the trial of the initial settings that has the most epochs. `trials` must not be empty.
  [[nodiscard]] const Trial& initial_trial() const;
};

/// Searches until `score` returns nothing or the steps have become too short to matter. The result has no trials if
/// there was no time for the first one.
[[nodiscard]] Outcome search(const Space& space, bool higher_is_better, const ScoreTrial& score);

}  // namespace concerto::tune
