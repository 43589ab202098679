// The short plan behind model.auto and model.loss = "auto". It starts from the simplest model and tries one change
// after another. A change is kept if it beats the best model so far by more than noise. Like the search, the plan
// trains nothing itself.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "concerto/config/fit.hpp"

namespace concerto {

struct Model;

namespace tune {

struct Candidate {
  Config config;                ///< Its data-dependent keys are still open.
  double regularization = 1.0;  ///< As in Point.
  bool has_cold_items = false;

  /// Returns the settings for data of this shape. The keys that the plan leaves alone stay open.
  [[nodiscard]] Config for_data(const DataShape& shape) const;
};

struct Scored {
  Candidate candidate;
  double score = 0.0;
  std::vector<double> by_user{};        ///< Empty unless the metric is a mean over users.
  std::shared_ptr<const Model> rows{};  ///< The model before its adjustments. It is null if training diverged.
};

/// Scores a candidate on the validation set. It may reuse the rows of `best`, which is null at first.
using ScoreCandidate = std::function<Scored(const Candidate& candidate, const Scored* best)>;

/// The choices that are open. The first loss is the simplest.
struct Plan {
  std::vector<std::string> losses;
  std::vector<std::string> trends{};
  bool tries_recency = false;
  bool tries_features = false;
  bool tries_regularization = false;
  bool tries_cold_items = false;
  bool tries_repeat_weight = false;
  std::vector<std::string> repeat_half_lives{};  ///< The first is the usual one.
  bool tries_bestsellers = false;
  bool higher_is_better = true;
  double least_errors = 1.64;  ///< A gain must exceed so many standard errors, which chance does once in 20 times.
};

/// One change that was tried.
struct Choice {
  std::string name;
  double score = 0.0;
  double gain = 0.0;  ///< Over the best model before it. A gain is positive for any metric.
  double standard_error = 0.0;
  bool is_chosen = false;
};

/// Returns the best candidate. `tell` gets the first model, and then each change.
[[nodiscard]] Candidate follow_plan(const Config& config, const Plan& plan, const ScoreCandidate& score,
                                    const std::function<void(const Choice&)>& tell);

}  // namespace tune
}  // namespace concerto
