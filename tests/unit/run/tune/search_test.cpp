// The search over settings, on scores that follow a formula instead of training.
#include "run/tune/search.hpp"

#include <cmath>

#include <gmock/gmock.h>

#include "run/tune/page.hpp"

namespace concerto::tune {
namespace {

constexpr DataShape kShape{6'000, 3'500, 460'000, 1.0, 0.0};

Config given(const std::string& text) {
  return parse_config("data.train = \"in.txt\"\noutput.model = \"out\"\n" + text, "run.toml", {});
}

/// Best where the penalty is `best` times the first one, and better with more epochs.
ScoreTrial peak_at(double best, std::uint64_t& epochs_left) {
  return [best, &epochs_left](const Point& point, const Config&, std::uint32_t epochs) -> std::optional<Trial> {
    if (epochs > epochs_left) return std::nullopt;
    epochs_left -= epochs;
    const double off = std::log(point.regularization / best);
    return Trial{point, epochs, 0.3 - 0.02 * off * off - 0.1 / epochs, 0.0};
  };
}

TEST(Search, FindsABetterPenalty) {
  const Space space = make_search_space(given("model.objective = \"implicit\"\nmodel.rank = 8\n"), kShape);
  std::uint64_t epochs = 100'000;
  const Outcome outcome = search(space, true, peak_at(3.0, epochs));
  const Trial& best = outcome.trials[outcome.best];
  EXPECT_NEAR(std::log(best.point.regularization), std::log(3.0), 0.15);
  EXPECT_EQ(best.epochs, 15U);
  EXPECT_EQ(outcome.initial_trial().point, Point{});
  EXPECT_LT(outcome.initial_trial().score, best.score);
}

TEST(Search, WithoutTimeForAWholeRunTheFirstSettingsStay) {
  const Space space = make_search_space(given("model.objective = \"implicit\"\n"), kShape);
  std::uint64_t epochs = 20;
  const Outcome outcome = search(space, true, peak_at(3.0, epochs));
  ASSERT_GT(outcome.trials.size(), 1U);
  EXPECT_EQ(outcome.trials[outcome.best].point, Point{});
  epochs = 0;
  EXPECT_TRUE(search(space, true, peak_at(3.0, epochs)).trials.empty());
}

TEST(Search, TrainsTheSoftmaxLossLongerUnlessTheEpochsAreSet) {
  const std::string softmax = "model.objective = \"implicit\"\nmodel.loss = \"softmax\"\nmodel.rank = 8\n";
  for (const auto& [more, expected] : {std::pair("", 120U), std::pair("solver.epochs = 10\n", 10U)}) {
    const Space space = make_search_space(given(softmax + more), kShape);
    std::uint64_t epochs = 100'000;
    const ScoreTrial longer_is_better = [&](const Point& point, const Config& config, std::uint32_t wanted) {
      EXPECT_EQ(config.solver.epochs, wanted);
      std::optional<Trial> trial = peak_at(1.0, epochs)(point, config, wanted);
      trial->score -= 1.0 / wanted;
      return trial;
    };
    const Outcome outcome = search(space, true, longer_is_better);
    EXPECT_EQ(space.at(outcome.trials[outcome.best].point).solver.epochs, expected);
  }
}

TEST(Space, WhatIsNamedIsNotSearched) {
  EXPECT_TRUE(make_search_space(given(""), kShape).with_rank);
  EXPECT_EQ(make_search_space(given(""), kShape).bases.size(), 2U);
  const Space named = make_search_space(given("model.rank = 32\nsolver.kind = \"als\"\n"), kShape);
  EXPECT_FALSE(named.with_rank);
  EXPECT_EQ(named.bases.size(), 1U);
}

/// Another exponent or weight leaves the penalty of a usual row as it is, so that they are judged by themselves.
TEST(Space, StepsAreApart) {
  const Space space = make_search_space(given("model.objective = \"implicit\"\n"), kShape);
  const auto penalty = [&](const Point& point) {
    const Config config = space.at(point);
    const double row =
        460'000 / std::sqrt(6'000.0 * 3'500) + *config.model.unobserved_weight * std::sqrt(6'000.0 * 3'500);
    return *config.model.regularization * std::pow(row, *config.model.regularization_exponent);
  };
  const double first = penalty({});
  EXPECT_NEAR(penalty({.exponent = -0.4}), first, 0.02 * first);
  EXPECT_NEAR(penalty({.weight = 3.0}), first, 0.02 * first);
  EXPECT_NEAR(penalty({.regularization = 2.0}), 2.0 * first, 0.03 * first);
}

TEST(Page, HasTrialsAndKeepsTextAsText) {
  const Space space = make_search_space(given("model.objective = \"implicit\"\n"), kShape);
  std::uint64_t epochs = 200;
  const Outcome outcome = search(space, true, peak_at(0.5, epochs));
  SearchSummary facts;
  facts.title = "</script><b>run.toml";
  facts.metric = "recall@20";
  const std::string page = render_search_page(space, outcome, facts);
  EXPECT_THAT(page, testing::Not(testing::HasSubstr("</script><b>")));
  EXPECT_THAT(page, testing::HasSubstr("\\u003c/script>\\u003cb>run.toml"));
  EXPECT_THAT(page, testing::HasSubstr("model.unobserved_weight"));
  EXPECT_THAT(page, testing::Not(testing::HasSubstr("{{")));
}

}  // namespace
}  // namespace concerto::tune
