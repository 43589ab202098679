// Settings that follow from the data: which are chosen, by what, and that nothing else changes.
#include "config/fit.hpp"

#include <gmock/gmock.h>

#include "config_support.hpp"

namespace concerto::test {
namespace {

using testing::HasSubstr;
using testing::IsEmpty;

/// MovieLens 1M, about.
DataShape ratings(double stddev = 1.12, double mean = 3.6) {
  return {6'040, 3'694, 900'189, mean, stddev};
}

TEST(FitToData, WhatIsGivenStays) {
  const std::string text =
      "[model]\nregularization_exponent = 1.0\nbiases = false\n[solver]\nkind = \"als\"\nepochs = 3\n";
  const Config config = fit_to_data(parse(text), ratings());
  EXPECT_EQ(config.model.regularization_exponent, 1.0);
  EXPECT_FALSE(config.model.biases);
  EXPECT_EQ(config.solver.kind, "als");
  EXPECT_EQ(config.solver.epochs, 3U);
  EXPECT_EQ(config.solver.value_scale, 1.0);
  EXPECT_THAT(describe_unnamed(config), testing::StartsWith("model.regularization = "));
}

TEST(FitToData, WithARegularizationFixedDefaultsDoNotFollowTheData) {
  for (const char* text :
       {"[model]\nregularization = 0.07\n", "[model]\nobjective = \"implicit\"\nregularization = 0.01\n"}) {
    const Config given = parse(text, {"model.defaults=fixed"});
    EXPECT_THAT(given.unnamed, testing::ElementsAre("model.rank"));
    const Config config = fit_to_data(given, ratings());
    EXPECT_EQ(config_to_json(config), config_to_json(given));
    EXPECT_EQ(config.solver.kind, "als");
    EXPECT_FALSE(config.model.biases);
    EXPECT_EQ(config.model.regularization_exponent, 1.0);
    EXPECT_EQ(config.solver.epochs, 15U);
    EXPECT_THAT(describe_unnamed(config), IsEmpty());
  }
}

TEST(FitToData, NoReplicationSettingChangesTheSolverOfImplicitFeedback) {
  const std::string implicit = "[model]\nobjective = \"implicit\"\n";
  const Config strong = fit_to_data(parse(implicit), ratings());
  EXPECT_EQ(strong.solver.inner, "pcg");
  EXPECT_EQ(strong.solver.tolerance, 1e-3);
  for (const std::string setting :
       {"level=bounded", "level=eventual", "control=auto", "control=manual", "placement=leased", "precision=int8"}) {
    Config config = fit_to_data(parse(implicit, {"replication." + setting}), ratings());
    config.replication = strong.replication;
    EXPECT_EQ(config_to_json(config), config_to_json(strong)) << setting;
    EXPECT_TRUE(parse(implicit, {"replication." + setting, "solver.accelerate=true"}).solver.accelerate);
  }
}

TEST(FitToData, AConfigMadeByAProgramIsLeftAlone) {
  EXPECT_EQ(config_to_json(fit_to_data(Config{}, ratings())), config_to_json(Config{}));
}

TEST(FitToData, SolverFollowsFromObjectiveAndItsKeys) {
  EXPECT_EQ(parse("").solver.kind, "sgd");
  EXPECT_TRUE(parse("").model.biases);
  EXPECT_EQ(parse("[model]\nobjective = \"implicit\"\n").solver.kind, "als");
  EXPECT_EQ(parse("[solver]\ninner = \"cholesky\"\n").solver.kind, "als");
  EXPECT_EQ(parse("[solver]\naccelerate = true\n").solver.kind, "als");
  EXPECT_EQ(parse("[solver]\naccelerate = false\n").solver.kind, "sgd");
  EXPECT_EQ(parse("[solver]\nmomentum = 0.2\n").solver.kind, "als");
  const Config nonnegative = parse("[model]\nnonnegative = true\n");
  EXPECT_EQ(nonnegative.solver.kind, "sgd");
  EXPECT_FALSE(nonnegative.model.biases);
}

/// Ratings times s: the same model in other units.
TEST(FitToData, FollowsTheScaleOfRatings) {
  const Config one = fit_to_data(parse(""), ratings(1.0));
  const Config hundred = fit_to_data(parse(""), ratings(100.0));
  EXPECT_DOUBLE_EQ(*hundred.model.regularization, 100.0 * *one.model.regularization);
  EXPECT_DOUBLE_EQ(*hundred.model.bias_regularization, *one.model.bias_regularization);
  EXPECT_DOUBLE_EQ(hundred.model.init_stddev, 10.0 * one.model.init_stddev);
  EXPECT_EQ(hundred.solver.value_scale, 100.0);
  EXPECT_EQ(hundred.solver.learning_rate, one.solver.learning_rate);
}

TEST(FitToData, SparserClicksSayLessOfWhatWasNotMet) {
  const Config given = parse("[model]\nobjective = \"implicit\"\n");
  const Config dense = fit_to_data(given, {6'000, 3'500, 460'000, 1.0, 0.0});
  const Config sparse = fit_to_data(given, {30'000, 41'000, 620'000, 1.0, 0.0});
  EXPECT_NEAR(*dense.model.unobserved_weight, 0.21, 0.01);
  EXPECT_NEAR(*sparse.model.unobserved_weight, 1.4 * 0.004, 0.0001);
  EXPECT_NEAR(*sparse.model.regularization, 0.0072, 0.0001);
  const Config skewed = fit_to_data(given, {30'000, 41'000, 620'000, 1.0, 0.0, 1000.0});
  EXPECT_GT(*skewed.model.regularization, 3.0 * *sparse.model.regularization);
  EXPECT_EQ(*fit_to_data(given, {100, 100, 10'000, 1.0, 0.0}).model.unobserved_weight, 1.0);
}

TEST(FitToData, SaysWhatTakesPart) {
  const std::string implicit =
      describe_unnamed(fit_to_data(parse("[model]\nobjective = \"implicit\"\nalpha = 4.0\n"), ratings()));
  EXPECT_THAT(implicit, HasSubstr("model.regularization = "));
  EXPECT_THAT(implicit, testing::Not(HasSubstr("unobserved_weight")));
  EXPECT_THAT(implicit, testing::Not(HasSubstr("learning_rate")));
  EXPECT_THAT(describe_unnamed(fit_to_data(parse(""), ratings())), HasSubstr("solver.value_scale = 1.12"));
}

/// What is printed, and what a model keeps, gives the same run when it is named.
TEST(FitToData, NamedValuesGiveTheSameConfiguration) {
  Config fitted = fit_to_data(parse("", {"data.split.test=0.25", "evaluate.metrics=rmse"}), ratings());
  const Config again = parse_config(config_to_toml(fitted), "again.toml", {});
  fitted.model.defaults = "fixed";  // The file says so, because it leaves out the keys that have their fixed defaults.
  EXPECT_EQ(config_to_json(again), config_to_json(fitted));
  EXPECT_THAT(again.unnamed, testing::ElementsAre("model.rank"));
}

TEST(Duration, HasAUnit) {
  EXPECT_EQ(parse_duration("90 days", "here"), 90 * 86'400.0);
  EXPECT_EQ(parse_duration("1.5h", "here"), 5'400.0);
  EXPECT_EQ(parse_duration("10m", "here"), 600.0);
  EXPECT_EQ(parse_duration("1 week", "here"), 7 * 86'400.0);
  for (const char* text : {"", "90", "days", "0 days", "-1 day", "3 fortnights", "1 dayss", "inf days"}) {
    EXPECT_THROW((void)parse_duration(text, "here"), Error) << text;
  }
  EXPECT_THAT(error_of("[model]\nobjective = \"implicit\"\nhalf_life = \"90\"\n"), HasSubstr("run.toml:7"));
  EXPECT_THAT(error_of("[model]\nhalf_life = \"90 days\"\n"), HasSubstr("needs model.objective = \"implicit\""));
}

}  // namespace
}  // namespace concerto::test
