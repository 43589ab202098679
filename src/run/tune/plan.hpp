// The greedy selection behind model.auto and model.loss = "auto". It starts from the simplest model and tries one
// change after another. A change is kept if it beats the best model so far by more than noise. The caller provides a
// function that trains and scores each candidate.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "config/fit.hpp"

namespace concerto {

struct Model;

namespace tune {

struct Candidate {
  Config config;                ///< Its data-dependent settings are not resolved yet.
  double regularization = 1.0;  ///< A multiplier, like `Point::regularization` in search.hpp.
  bool has_cold_items = false;

  /// Returns the configuration with the `regularization` multiplier applied for data of this shape. The other
  /// data-dependent settings stay unresolved.
  [[nodiscard]] Config for_data(const DataShape& shape) const;
};

struct EvaluatedCandidate {
  Candidate candidate;
  double score = 0.0;
  std::vector<double> by_user{};  ///< Empty unless the metric is a mean over users.
  std::shared_ptr<const Model>
      base_model{};  ///< The model before adjustments such as a trend, or null if training diverged.
};

/// Scores a candidate on the validation set. It may reuse the factors of `best`, which is null in the first call.
using ScoreCandidate = std::function<EvaluatedCandidate(const Candidate& candidate, const EvaluatedCandidate* best)>;

/// The changes to try. The first loss is the simplest.
struct Plan {
  std::vector<std::string> losses;
  std::vector<std::string> trends{};
  bool tries_recency = false;
  bool tries_features = false;
  bool tries_regularization = false;
  bool tries_cold_items = false;
  bool tries_repeat_weight = false;
  std::vector<std::string> repeat_half_lives{};  ///< The first one is tried first, and the others refine it.
  bool tries_bestsellers = false;
  bool higher_is_better = true;
  /// A gain must exceed this many standard errors. With the default, that happens by chance once in 20 times.
  double min_standard_errors = 1.64;
};

/// One change that was tried.
struct TriedChange {
  std::string name;
  double score = 0.0;
  double gain = 0.0;  ///< The improvement over the previous best model. Positive means better for every metric.
  double standard_error = 0.0;
  bool is_chosen = false;
};

/// Tries the changes in `plan`, and returns the best candidate. Calls `tell` for the first model and then for each
/// change, except for adding the cold items, which is always kept.
[[nodiscard]] Candidate select_greedily(const Config& config, const Plan& plan, const ScoreCandidate& score,
                                        const std::function<void(const TriedChange&)>& tell);

}  // namespace tune
}  // namespace concerto
