// The search for better settings: what to try next, and which was the best. It trains nothing itself: a function
// scores a trial, so that the search can be tested without data.
//
// Settings are tried as steps from a centre, at first the settings that fit the data. All of a round are trained for a
// few epochs, the centre and the better third go on, and so on (successive halving; Jamieson and Talwalkar 2016). SGD,
// whose early epochs say little, has all of them at once.
// The winner is the next centre; where the centre wins, the steps become shorter.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/config/fit.hpp"

namespace concerto::tune {

/// Where a trial stands: steps from the settings that fit the data. With the softmax loss, `regularization` moves the
/// temperature, `weight` the balance, and `exponent` model.popularity.
struct Point {
  std::size_t solver = 0;       ///< which of Space::bases
  double regularization = 1.0;  ///< times, for a row of usual length
  double weight = 1.0;          ///< times, of unobserved pairs, or of alpha
  double exponent = 0.0;        ///< plus
  int rank_doublings = 0;
  int epoch_doublings = 0;
  double feature_regularization = 1.0;  ///< times, like the next
  double cold_scale = 1.0;
  double feature_strength = 0.0;  ///< plus
  /// Steps there and back lead to the same point, whatever rounding says.
  friend bool operator==(const Point& a, const Point& b) noexcept;
};

/// What is searched.
struct Space {
  std::vector<Config> bases;  ///< settings that fit the data, one for each solver that may be tried
  DataShape shape;
  bool with_rank = false;        ///< the rank is open too
  bool with_epochs = false;      ///< and so is the number of epochs, which only the softmax loss gains from
  bool with_features = false;    ///< model.feature_regularization is open, and for ALS model.feature_strength
  bool with_cold_scale = false;  ///< and model.cold_scale, if cold and warm items are measured in one list

  /// The configuration at a point.
  [[nodiscard]] Config at(const Point& point) const;
  /// The settings that are searched, as ("model.rank", "64").
  [[nodiscard]] std::vector<std::pair<std::string, std::string>> settings(const Point& point) const;
  /// How far each of these is from the first settings, in the same order. Unlike the values, which follow each other,
  /// steps say which settings were changed.
  [[nodiscard]] std::vector<double> steps(const Point& point) const;
};

/// `config` as the user gave it. Its solver is open where nobody has named it, its rank likewise.
[[nodiscard]] Space space_of(const Config& config, const DataShape& shape);

struct Trial {
  Point point;
  std::uint32_t epochs = 0;
  double score = 0.0;
  double seconds = 0.0;
};

/// Trains `config`, which is that of `point`, for all of `epochs` and scores it; nothing where time is up.
using Score = std::function<std::optional<Trial>(const Point& point, const Config& config, std::uint32_t epochs)>;

struct Outcome {
  std::vector<Trial> trials;  ///< in their order
  std::size_t best = 0;       ///< the first settings where none is clearly better
  bool is_settled = false;    ///< the search ended by itself
  /// The longest trial of the settings that the search began with. There is a trial.
  [[nodiscard]] const Trial& first_settings() const;
};

/// Until `score` gives nothing, or steps have become so short that they no longer matter. Empty trials: there was no
/// time for one.
[[nodiscard]] Outcome search(const Space& space, bool higher_is_better, const Score& score);

}  // namespace concerto::tune
