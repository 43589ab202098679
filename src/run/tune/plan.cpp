// The greedy selection of settings (see plan.hpp). The repeat weight, the trend and recency need no training and are
// tried first, so that all later models are compared with their benefit included.
#include "run/tune/plan.hpp"

#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "model/losses.hpp"
#include "run/tune/search.hpp"
#include "train/metrics/statistics.hpp"

namespace concerto::tune {
namespace {

class GreedySelector {
 public:
  GreedySelector(const Config& given, const Plan& plan, const ScoreCandidate& score,
                 const std::function<void(const TriedChange&)>& tell)
      : user_config_(given), plan_(plan), score_(score), on_choice_(tell) {}

  Candidate run() {
    Candidate simplest{with_loss(user_config_, plan_.losses.front())};
    simplest.config.model.feature_strength *= plan_.tries_features ? 0.0 : 1.0;
    best_ = score_(simplest, nullptr);
    on_choice_({plan_.losses.front() + " loss", best_.score, 0.0, 0.0, true});
    if (plan_.tries_repeat_weight && !try_own_counts("own counts", 1.0)) try_own_counts("weak own counts", 0.1);
    try_trend_and_recency();
    const bool has_priors = plan_.tries_features && try_change("features in training", [this](Candidate& next) {
                              next.config.model.feature_strength = user_config_.model.feature_strength;
                            });
    // The other losses cannot use features in training, which also hurts cold items. The validation set does not show
    // that harm, so if features helped, these losses must win by twice the usual margin.
    for (const std::string& loss : std::span(plan_.losses).subspan(1)) {
      if (try_loss(loss, has_priors ? 2.0 : 1.0)) try_trend_and_recency();
    }
    if (plan_.tries_regularization) try_regularization();
    refine_own_counts();
    if (plan_.tries_cold_items) try_cold_items();
    return best_.candidate;
  }

 private:
  [[nodiscard]] TriedChange compare(const std::string& name, const EvaluatedCandidate& next, double margin) const {
    constexpr double kNoiseOfErrors = 0.0005;  // Rating errors differ by about this fraction between two seeds.
    const bool is_paired = !next.by_user.empty() && !best_.by_user.empty();
    const double error =
        is_paired ? paired_difference(next.by_user, best_.by_user).standard_error : kNoiseOfErrors * best_.score;
    const double gain = plan_.higher_is_better ? next.score - best_.score : best_.score - next.score;
    return {name, next.score, gain, error,
            next.base_model && (!best_.base_model || gain > margin * plan_.min_standard_errors * error)};
  }

  bool try_change(const std::string& name, const std::function<void(Candidate&)>& change, double margin = 1.0) {
    Candidate candidate = best_.candidate;
    change(candidate);
    EvaluatedCandidate next = score_(candidate, &best_);
    const TriedChange choice = compare(name, next, margin);
    on_choice_(choice);
    if (choice.is_chosen) best_ = std::move(next);
    return choice.is_chosen;
  }

  /// Tries model.trend and model.recency, each unless the best model already uses it.
  void try_trend_and_recency() {
    if (best_.candidate.config.model.trend.empty()) {
      for (const std::string& trend : plan_.trends)
        try_change("trend of " + trend, [&](Candidate& next) { next.config.model.trend = trend; });
    }
    if (plan_.tries_recency && best_.candidate.config.model.recency == 0.0)
      try_change("recency", [](Candidate& next) { next.config.model.recency = 1.0; });
  }

  bool try_loss(const std::string& loss, double margin) {
    const auto change = [&](Candidate& next) {
      const ModelConfig before = std::exchange(next.config, with_loss(user_config_, loss)).model;
      next.config.model.trend = before.trend;
      next.config.model.recency = before.recency;
      next.config.model.repeat_weight = before.repeat_weight;
      next.config.model.repeat_half_life = before.repeat_half_life;
    };
    return try_change(loss + " loss", change, margin);
  }

  void try_regularization() {
    const Config& config = best_.candidate.config;
    if (std::ranges::count(config.unnamed, loss_named(config.model.loss).stabilizing_key) == 0) return;
    // Rating errors have a narrower minimum than ranking metrics.
    const double step = plan_.higher_is_better ? 1.7 : 1.3;
    search_scale("regularization", step, [](Candidate& next, double factor) { next.regularization *= factor; });
  }

  /// Multiplies a setting by `step`, or divides it if that does not help, and continues with growing steps while they
  /// improve the score. If a step after the second one overshoots, one shorter step is tried last.
  void search_scale(const std::string& name, double step, const std::function<void(Candidate&, double)>& scale) {
    constexpr int kMostSteps = 7;
    const auto try_step = [&](double factor, bool is_first) {
      return try_change(fmt::format("{}{} {}", is_first ? "" : "far ", factor > 1.0 ? "more" : "less", name),
                        [&](Candidate& next) { scale(next, factor); });
    };
    if (!try_step(step, true)) {
      step = 1.0 / step;
      if (!try_step(step, true)) return;
    }
    for (int steps = 1; steps < kMostSteps; ++steps) {
      const double longer = std::pow(step, steps == 1 ? 1.0 : 1.5);
      if (try_step(longer, false)) {
        step = longer;
        continue;
      }
      if (steps > 1) try_step(std::sqrt(longer), false);
      return;
    }
  }

  bool try_own_counts(const std::string& name, double weight) {
    return try_change(name, [&](Candidate& next) {
      next.config.model.repeat_weight = weight;
      if (!plan_.repeat_half_lives.empty()) next.config.model.repeat_half_life = plan_.repeat_half_lives.front();
    });
  }

  void refine_own_counts() {
    if (best_.candidate.config.model.repeat_weight == 0.0) return;
    const std::string tried = best_.candidate.config.model.repeat_half_life;
    for (const std::string& half_life : plan_.repeat_half_lives) {
      if (half_life != tried)
        try_change("counts of " + half_life, [&](Candidate& next) { next.config.model.repeat_half_life = half_life; });
    }
    if (plan_.tries_repeat_weight)
      search_scale("count weight", 2.0,
                   [](Candidate& next, double factor) { next.config.model.repeat_weight *= factor; });
    if (plan_.tries_bestsellers &&
        try_change("bestsellers", [](Candidate& next) { next.config.model.bestseller_weight = 0.3; }))
      try_change("more bestsellers", [](Candidate& next) { next.config.model.bestseller_weight = 1.0; });
  }

  /// Adds the cold items, and tries a smaller share of the lists for them if they lower the score too much. They are
  /// never dropped entirely, because the user asked for them by passing their features.
  void try_cold_items() {
    constexpr double kAcceptedLoss = 0.01;
    static constexpr double kSmallShare = 0.005;
    const double without = best_.score;
    Candidate candidate = best_.candidate;
    candidate.has_cold_items = true;
    best_ = score_(candidate, &best_);
    if (best_.score < (1.0 - kAcceptedLoss) * without)
      try_change("fewer new items", [](Candidate& next) { next.config.model.cold_share = kSmallShare; });
  }

  const Config& user_config_;
  const Plan& plan_;
  const ScoreCandidate& score_;
  const std::function<void(const TriedChange&)>& on_choice_;
  EvaluatedCandidate best_;
};

}  // namespace

Config Candidate::for_data(const DataShape& shape) const {
  Config result = config;
  if (regularization == 1.0) return result;
  const ModelConfig moved = make_search_space(config, shape).at({.regularization = regularization}).model;
  result.model.regularization = moved.regularization;
  result.model.temperature = moved.temperature;
  std::erase(result.unnamed, loss_named(config.model.loss).stabilizing_key);
  return result;
}

Candidate select_greedily(const Config& config, const Plan& plan, const ScoreCandidate& score,
                          const std::function<void(const TriedChange&)>& tell) {
  return GreedySelector(config, plan, score, tell).run();
}

}  // namespace concerto::tune
