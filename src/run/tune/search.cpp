// Implements the hyperparameter search as rounds of successive halving around a center (see search.hpp).
#include "run/tune/search.hpp"

#include <algorithm>
#include <cmath>
#include <span>

#include <fmt/format.h>

#include "train/solvers/support.hpp"

namespace concerto::tune {
namespace {

bool is_explicit(const Config& config) {
  return config.model.objective == "explicit";
}

bool is_softmax(const Config& config) {
  return config.model.loss == "softmax";
}

bool has_priors(const Space& space, const Config& config) {
  return space.with_features && takes_priors(solver_named(config.model.loss, config.solver.kind).kind);
}

/// The step sizes of a round. `exponent` is additive, and the others are logarithms of multipliers.
struct SearchStepSizes {
  double regularization;  // Smaller for rating errors, which have a narrower optimum than ranking metrics.
  double weight = std::log(2.5);
  double exponent = 0.2;
  double features = std::log(3.0);
  void halve() {
    regularization /= 2.0;
    weight /= 2.0;
    exponent /= 2.0;
    features /= 2.0;
  }
  /// Returns whether the steps are long enough for their effect to exceed the noise between two random initializations.
  [[nodiscard]] bool are_significant() const { return regularization > std::log(1.1); }
};

/// Returns the interaction count that enters the penalty of a typical row (see objective.hpp).
double typical_row_count(const Config& config, const DataShape& shape) {
  const auto entries = static_cast<double>(shape.entries);
  const double both = std::sqrt(static_cast<double>(shape.users) * static_cast<double>(shape.items));
  const bool has_unobserved = !is_explicit(config) && !config.model.alpha;
  return entries / both + (has_unobserved ? *config.model.unobserved_weight * both : 0.0);
}

double typical_row_penalty(const Config& config, const DataShape& shape) {
  return *config.model.regularization *
         std::pow(typical_row_count(config, shape), *config.model.regularization_exponent);
}

/// Returns the points of a round: first the center, and then steps up and down along the searched settings.
std::vector<Point> points_around(const Point& centre, const Space& space, const SearchStepSizes& steps, bool is_first) {
  const Config& base = space.bases[centre.solver];
  std::vector<Point> points = {centre};
  const auto add = [&](auto change) {
    Point point = centre;
    change(point);
    points.push_back(point);
  };
  // Quadruple the epochs, because doubling them gains too little to be distinguished from the noise of one trial.
  if (space.with_epochs && centre.epoch_doublings == 0) add([](Point& point) { point.epoch_doublings = 2; });
  for (const double step : {-steps.features, steps.features}) {
    if (space.with_features) add([&](Point& point) { point.feature_regularization *= std::exp(step); });
    const double strength = base.model.feature_strength + centre.feature_strength + step / 5.0;
    if (has_priors(space, base) && strength > 0.05 && strength <= 1.0)
      add([&](Point& point) { point.feature_strength += step / 5.0; });
    if (space.with_cold_scale) add([&](Point& point) { point.cold_scale *= std::exp(step / 6.0); });
  }
  add([&](Point& point) { point.regularization *= std::exp(-steps.regularization); });
  add([&](Point& point) { point.regularization *= std::exp(steps.regularization); });
  if (!is_explicit(base)) {
    add([&](Point& point) { point.weight *= std::exp(-steps.weight); });
    add([&](Point& point) { point.weight *= std::exp(steps.weight); });
  }
  const double exponent =
      centre.exponent + (is_softmax(base) ? base.model.popularity : *base.model.regularization_exponent);
  if (exponent >= steps.exponent) {
    add([&](Point& point) { point.exponent -= steps.exponent; });
  }
  if (is_explicit(base) || (is_softmax(base) && exponent + steps.exponent < 1.001)) {
    add([&](Point& point) { point.exponent += steps.exponent; });
  }
  if (!is_first) return points;
  for (std::size_t solver = 0; solver < space.bases.size(); ++solver) {
    if (solver != centre.solver) points.push_back({solver});
  }
  // Ratings with hardly any noise need almost no penalty, which single steps would not reach.
  if (is_explicit(base)) add([](Point& point) { point.regularization /= 10.0; });
  if (space.with_rank) add([](Point& point) { ++point.rank_doublings; });
  return points;
}

class Search {
 public:
  Search(const Space& space, bool higher_is_better, const ScoreTrial& score)
      : space_(space), higher_is_better_(higher_is_better), score_(score) {}

  Outcome run() {
    Point centre;
    SearchStepSizes steps{std::log(is_explicit(space_.bases.front()) ? 1.3 : 1.5)};
    for (bool is_first = true; steps.are_significant(); is_first = false) {
      const std::optional<Point> winner = run_successive_halving(points_around(centre, space_, steps, is_first));
      if (!winner) break;
      if (*winner == centre) steps.halve();
      centre = *winner;
      outcome_.has_converged = !steps.are_significant();
    }
    choose_best();
    return std::move(outcome_);
  }

 private:
  [[nodiscard]] bool is_better(double a, double b) const { return higher_is_better_ ? a > b : a < b; }

  /// Returns the score of a point after `epochs` epochs, by training it or from an earlier identical trial. Returns
  /// nothing if the time is up.
  std::optional<double> train(const Point& point, std::uint32_t epochs) {
    const auto known = std::ranges::find_if(
        outcome_.trials, [&](const Trial& trial) { return trial.point == point && trial.epochs == epochs; });
    if (known != outcome_.trials.end()) return known->score;
    const std::optional<Trial> trial = score_(point, space_.at(point), epochs);
    if (!trial) return std::nullopt;
    outcome_.trials.push_back(*trial);
    return trial->score;
  }

  /// Returns the number of epochs for a trial that should get 1 / `share` of the full training. SGD and the softmax
  /// loss always get all epochs, because their early epochs say little about the result.
  [[nodiscard]] std::uint32_t epochs_of(const Point& point, std::uint32_t share) const {
    const SolverConfig& solver = space_.bases[point.solver].solver;
    // A solver that competes with SGD (`point.solver` > 0) also gets all epochs.
    const bool is_judged_whole = solver.kind == "sgd" || point.solver > 0;
    if (loss_named(space_.bases[point.solver].model.loss).is_annealed) return solver.epochs << point.epoch_doublings;
    return is_judged_whole ? solver.epochs : std::max(1U, solver.epochs / share);
  }

  /// Runs successive halving on `points`, of which the first is the center, and returns the winner. Returns nothing if
  /// the time runs out. The center is never eliminated, and loses only to a clearly better point.
  std::optional<Point> run_successive_halving(std::vector<Point> points) {
    const Point centre = points.front();
    for (std::uint32_t share = 3;; --share) {
      std::vector<std::pair<double, std::size_t>> ranked;
      for (std::size_t k = 0; k < points.size(); ++k) {
        const std::optional<double> score = train(points[k], epochs_of(points[k], share));
        if (!score) return std::nullopt;
        ranked.emplace_back(*score, k);
      }
      const double of_centre = ranked.front().first;
      std::ranges::stable_sort(ranked, [this](const auto& a, const auto& b) { return is_better(a.first, b.first); });
      if (share == 1)
        return is_clearly_better(ranked.front().first, of_centre, higher_is_better_) ? points[ranked.front().second]
                                                                                     : centre;
      std::vector<Point> better = {centre};
      for (const auto& [score, k] : std::span(ranked).first((points.size() + 2) / 3)) {
        if (k != 0) better.push_back(points[k]);
      }
      points = std::move(better);
    }
  }

  /// Selects the best fully trained trial if it is clearly better than the initial settings, and these settings
  /// otherwise.
  void choose_best() {
    const std::vector<Trial>& trials = outcome_.trials;
    if (trials.empty()) return;
    const Trial& first = outcome_.initial_trial();
    outcome_.best = static_cast<std::size_t>(&first - trials.data());
    if (!had_all_epochs(first)) return;
    for (std::size_t k = 0; k < trials.size(); ++k) {
      const bool may_be =
          had_all_epochs(trials[k]) && is_clearly_better(trials[k].score, first.score, higher_is_better_);
      if (may_be && is_better(trials[k].score, trials[outcome_.best].score)) outcome_.best = k;
    }
  }

  [[nodiscard]] bool had_all_epochs(const Trial& trial) const { return trial.epochs == epochs_of(trial.point, 1); }

  const Space& space_;
  bool higher_is_better_;
  const ScoreTrial& score_;
  Outcome outcome_;
};

double round_setting(double value) {
  return std::stod(fmt::format("{:.3g}", value));
}

void apply_softmax_point(const Point& point, ModelConfig& model) {
  model.temperature = round_setting(std::clamp(*model.temperature * std::sqrt(point.regularization), 0.03, 2.0));
  model.balance = round_setting(std::clamp(*model.balance * std::pow(point.weight, 0.125), 0.1, 10.0));
  model.popularity = std::round(1000.0 * std::clamp(model.popularity + point.exponent, 0.0, 1.0)) / 1000.0;
}

void apply_squared_point(const Point& point, const DataShape& shape, Config& config) {
  ModelConfig& model = config.model;
  const double penalty = typical_row_penalty(config, shape) * point.regularization;
  if (model.alpha) {
    model.alpha = round_setting(*model.alpha * point.weight);
  } else if (model.unobserved_weight) {
    model.unobserved_weight = round_setting(*model.unobserved_weight * point.weight);
  }
  model.regularization_exponent = round_setting(std::max(0.0, *model.regularization_exponent + point.exponent));
  const double before = *model.regularization;
  model.regularization =
      round_setting(penalty / std::pow(typical_row_count(config, shape), *model.regularization_exponent));
  if (model.biases && before > 0.0) {
    model.bias_regularization = round_setting(*model.bias_regularization * *model.regularization / before);
  }
}

}  // namespace

bool operator==(const Point& a, const Point& b) noexcept {
  const auto are_near = [](double x, double y) { return std::abs(x - y) <= 1e-9 * std::max(std::abs(x), 1.0); };
  return a.solver == b.solver && a.rank_doublings == b.rank_doublings && a.epoch_doublings == b.epoch_doublings &&
         are_near(a.exponent, b.exponent) && are_near(a.regularization, b.regularization) &&
         are_near(a.weight, b.weight) && are_near(a.feature_regularization, b.feature_regularization) &&
         are_near(a.cold_scale, b.cold_scale) && are_near(a.feature_strength, b.feature_strength);
}

Space make_search_space(const Config& config, const DataShape& shape) {
  Space space;
  space.shape = shape;
  const auto is_open = [&](std::string_view key) { return std::ranges::count(config.unnamed, key) > 0; };
  space.with_rank = is_open("model.rank");
  space.with_epochs = loss_named(config.model.loss).is_annealed && is_open("solver.epochs");
  space.with_features = !config.data.item_features.empty() || !config.data.user_features.empty();
  space.bases.push_back(fit_to_data(config, shape));
  const bool may_be_als = is_open("solver.kind") && is_explicit(config) && !config.model.nonnegative;
  if (may_be_als && config.solver.kind == "sgd") {
    Config other = config;
    other.solver.kind = "als";
    space.bases.push_back(fit_to_data(std::move(other), shape));
  }
  return space;
}

Config Space::at(const Point& point) const {
  Config config = bases[point.solver];
  ModelConfig& model = config.model;
  is_softmax(config) ? apply_softmax_point(point, model) : apply_squared_point(point, shape, config);
  if (with_features) {
    model.feature_regularization = round_setting(model.feature_regularization * point.feature_regularization);
    model.feature_strength = round_setting(model.feature_strength + point.feature_strength);
  }
  if (with_cold_scale) model.cold_scale = round_setting(model.cold_scale * point.cold_scale);
  model.rank <<= point.rank_doublings;
  config.solver.epochs <<= point.epoch_doublings;
  config.unnamed.clear();  // All settings now have explicit values.
  // A saved configuration omits the keys that equal their fixed defaults, so these defaults must apply.
  model.defaults = "fixed";
  return config;
}

std::vector<std::pair<std::string, std::string>> Space::settings(const Point& point) const {
  const Config config = at(point);
  std::vector<std::pair<std::string, std::string>> settings;
  const auto add = [&](const char* name, double value) { settings.emplace_back(name, fmt::format("{:g}", value)); };
  if (bases.size() > 1) settings.emplace_back("solver.kind", config.solver.kind);
  if (with_rank) add("model.rank", config.model.rank);
  if (with_epochs) add("solver.epochs", config.solver.epochs);
  if (with_features) add("model.feature_regularization", config.model.feature_regularization);
  if (has_priors(*this, bases.back())) add("model.feature_strength", config.model.feature_strength);
  if (with_cold_scale) add("model.cold_scale", config.model.cold_scale);
  if (is_softmax(config)) {
    add("model.temperature", *config.model.temperature);
    add("model.popularity", config.model.popularity);
    add("model.balance", *config.model.balance);
    return settings;
  }
  add("model.regularization", *config.model.regularization);
  add("model.regularization_exponent", *config.model.regularization_exponent);
  if (config.model.alpha) {
    add("model.alpha", *config.model.alpha);
  } else if (config.model.unobserved_weight) {
    add("model.unobserved_weight", *config.model.unobserved_weight);
  }
  return settings;
}

std::vector<double> Space::point_coordinates(const Point& point) const {
  std::vector<double> steps;
  if (bases.size() > 1) steps.push_back(static_cast<double>(point.solver));
  if (with_rank) steps.push_back(point.rank_doublings);
  if (with_epochs) steps.push_back(point.epoch_doublings);
  if (with_features) steps.push_back(point.feature_regularization);
  if (has_priors(*this, bases.back())) steps.push_back(point.feature_strength);
  if (with_cold_scale) steps.push_back(point.cold_scale);
  steps.push_back(point.regularization);
  steps.push_back(point.exponent);
  if (!is_explicit(bases.front())) steps.push_back(point.weight);
  return steps;
}

const Trial& Outcome::initial_trial() const {
  const Trial* longest = &trials.front();
  for (const Trial& trial : trials) {
    if (trial.point == longest->point && trial.epochs > longest->epochs) longest = &trial;
  }
  return *longest;
}

Outcome search(const Space& space, bool higher_is_better, const ScoreTrial& score) {
  return Search(space, higher_is_better, score).run();
}

}  // namespace concerto::tune
