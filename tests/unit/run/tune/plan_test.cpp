// The plan of model.auto, on scores that follow a formula instead of training.
#include "run/tune/plan.hpp"

#include <cmath>

#include <gmock/gmock.h>

#include "concerto/model/model.hpp"

#include "base/random/rng.hpp"

namespace concerto::tune {
namespace {

/// Each of 400 users scores a candidate's `quality`, plus noise. A negative quality stands for divergence.
Candidate winner_of(const Plan& plan, double noise, std::uint64_t seed,
                    const std::function<double(const Candidate&)>& quality) {
  const Config config =
      parse_config("data.train = 'in'\noutput.model = 'out'\nmodel.objective = 'implicit'", "run.toml", {});
  Random random(seed, 0);
  const auto score = [&](const Candidate& candidate, const EvaluatedCandidate*) {
    if (quality(candidate) < 0.0) return EvaluatedCandidate{candidate};
    EvaluatedCandidate scored{candidate, 0.0, std::vector<double>(400), std::make_shared<const Model>()};
    for (double& value : scored.by_user) {
      value = quality(candidate) + noise * random.uniform();
      scored.score += value / 400.0;
    }
    return scored;
  };
  return select_greedily(config, plan, score, [](const TriedChange&) {});
}

TEST(AutoPlan, FollowsNoiseOnceInTwentyTimes) {
  int followed = 0;
  for (std::uint64_t seed = 1; seed <= 400; ++seed) {
    const Candidate best = winner_of({{"squared", "softmax"}}, 0.5, seed, [](const Candidate&) { return 0.1; });
    followed += best.config.model.loss == "softmax" ? 1 : 0;
  }
  EXPECT_NEAR(followed, 20, 13);
}

TEST(AutoPlan, FindsATrendThatHelpsOnlyTheBetterLoss) {
  const Plan plan{
      .losses = {"squared", "softmax"}, .trends = {"7d", "28d"}, .tries_recency = true, .tries_regularization = true};
  const Candidate best = winner_of(plan, 0.0, 1, [](const Candidate& one) {
    if (one.config.model.loss == "squared") return 0.1;
    return (one.config.model.trend == "28d" ? 0.3 : 0.2) / one.regularization;
  });
  EXPECT_EQ(best.config.model.trend, "28d");
  EXPECT_EQ(best.config.model.recency, 0.0);
  EXPECT_LT(best.regularization, 1.0);
}

TEST(AutoPlan, GoesOnWithGrowingStepsWhileTheyWin) {
  for (const double best : {0.02, 0.3, 1.0, 1.7, 9.0}) {
    int trials = 0;
    const Candidate found =
        winner_of({.losses = {"squared"}, .tries_regularization = true}, 0.0, 1, [&](const Candidate& one) {
          ++trials;
          return 10.0 - std::fabs(std::log(one.regularization / best));
        });
    EXPECT_LT(std::fabs(std::log(found.regularization / best)), std::log(1.7)) << best;
    EXPECT_LE(trials, 401 * (best == 1.0 || best == 1.7 ? 3 : 9)) << best;  // Each trial asks for each user.
  }
}

TEST(AutoPlan, KeepsOwnCountsWhenItChangesTheLoss) {
  const Plan plan{.losses = {"squared", "softmax"},
                  .tries_repeat_weight = true,
                  .repeat_half_lives = {"120d", "30d"},
                  .tries_bestsellers = true};
  const ModelConfig best = winner_of(plan, 0.0, 1, [](const Candidate& one) {
                             const ModelConfig& model = one.config.model;
                             return 5.0 - std::fabs(model.repeat_weight - 2.0) - model.bestseller_weight +
                                    (model.loss == "softmax" ? 0.1 : 0.0) +
                                    (model.repeat_half_life == "30d" ? 0.1 : 0.0);
                           }).config.model;
  EXPECT_EQ(std::tuple(best.loss, best.repeat_weight, best.repeat_half_life, best.bestseller_weight),
            std::tuple("softmax", 2.0, "30d", 0.0));
}

TEST(AutoPlan, NeverChoosesADivergedModel) {
  const Plan plan{.losses = {"squared"}, .tries_regularization = true, .higher_is_better = false};
  EXPECT_EQ(winner_of(plan, 0.0, 1, [](const Candidate& one) { return one.regularization == 1.0 ? 0.9 : -1.0; })
                .regularization,
            1.0);
}

TEST(AutoPlan, ShowsFewerNewItemsOnlyIfTheyDoHarm) {
  for (const double cost : {0.005, 0.05}) {
    const Candidate best = winner_of(
        {.losses = {"squared"}, .tries_cold_items = true}, 0.0, 1,
        [cost](const Candidate& one) { return one.has_cold_items && !one.config.model.cold_share ? 1.0 - cost : 1.0; });
    EXPECT_EQ(best.config.model.cold_share == 0.005, cost > 0.01);
  }
}

}  // namespace
}  // namespace concerto::tune
