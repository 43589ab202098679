// Conditions of output.publish_if: what they mean, what is refused, and that no text breaks the reader.
#include "config/parsing/condition.hpp"

#include <array>
#include <cmath>
#include <string>

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

#include "base/random/rng.hpp"

namespace concerto::test {
namespace {

using testing::HasSubstr;
using Relation = Condition::Relation;
using Reference = Condition::Reference;

std::string refusal(const std::string& text) {
  try {
    (void)parse_condition(text);
  } catch (const Error& error) {
    return error.what();
  }
  return "";
}

TEST(Condition, ComparesWithAShareOfAReference) {
  const Condition condition = parse_condition("recall@20 >= 0.95 * previous");
  EXPECT_EQ(condition.metric, "recall@20");
  EXPECT_EQ(condition.relation, Relation::kAtLeast);
  EXPECT_EQ(condition.reference, Reference::kPrevious);
  EXPECT_DOUBLE_EQ(condition.limit(0.4), 0.38);
  EXPECT_EQ(condition.text, "recall@20 >= 0.95 * previous");
}

TEST(Condition, MayBeWrittenInSeveralWays) {
  EXPECT_DOUBLE_EQ(parse_condition("rmse<popularity").limit(0.9), 0.9);
  EXPECT_DOUBLE_EQ(parse_condition("rmse <= previous*1.01").limit(1.0), 1.01);
  EXPECT_DOUBLE_EQ(parse_condition("  rmse  <=  previous + 0.01 ").limit(0.9), 0.91);
  EXPECT_DOUBLE_EQ(parse_condition("ndcg@10 > 2 * popularity - 0.1").limit(0.2), 0.3);
  EXPECT_DOUBLE_EQ(parse_condition("ndcg@10 > 0.2").limit(std::nan("")), 0.2);
}

TEST(Condition, MayBeOfTheSizeOfTheData) {
  const Condition condition = parse_condition("entries >= 0.9 * previous");
  EXPECT_TRUE(condition.is_of_size());
  EXPECT_EQ(condition.limit(1000.0), 900.0);
  EXPECT_FALSE(parse_condition("rmse < 1").is_of_size());
  EXPECT_THAT(refusal("users > popularity"), HasSubstr("the number of users cannot be compared with popularity"));
}

TEST(Condition, HoldsAtTheLimitOnlyWhereItSaysSo) {
  const std::array cases = {std::pair{Relation::kBelow, false}, std::pair{Relation::kAtMost, true},
                            std::pair{Relation::kAbove, false}, std::pair{Relation::kAtLeast, true}};
  for (const auto& [relation, holds] : cases) {
    Condition condition;
    condition.relation = relation;
    EXPECT_EQ(condition.holds(0.5, 0.5), holds);
    EXPECT_FALSE(condition.holds(std::nan(""), 0.5)) << "what is no number is never good enough";
    EXPECT_FALSE(condition.holds(0.5, std::nan("")));
  }
}

TEST(Condition, WhatIsWrongIsNamed) {
  EXPECT_THAT(refusal("recall@20 0.2"), HasSubstr("expected <, <=, > or >= after the metric"));
  EXPECT_THAT(refusal("rmse < yesterday"), HasSubstr("found \"yesterday\""));
  EXPECT_THAT(refusal("rmse < 0.9 * 2"),
              HasSubstr("expected a number, previous, popularity, recent_popularity or own_most_frequent"));
  EXPECT_THAT(refusal("rmse < previous +"), HasSubstr("expected a number after +"));
  EXPECT_THAT(refusal("rmse < 0.9 please"), HasSubstr("unexpected \"please\" at the end"));
  EXPECT_THAT(refusal("loss < 0.9"), HasSubstr("loss"));
  EXPECT_THAT(refusal("< 0.9"), HasSubstr("expected a metric at the start"));
  EXPECT_THAT(refusal(""), HasSubstr("looks like \"recall@20 >= 0.95 * previous\""));
}

TEST(Condition, DrawnConditionsAreReadAsTheyWereWritten) {
  constexpr std::array kSigns = {"<", "<=", ">", ">="};
  constexpr std::array kNames = {"previous", "popularity"};
  Random random(11);
  for (int round = 0; round < 2000; ++round) {
    const auto space = [&] { return std::string(random.below(3), ' '); };
    const std::size_t sign = random.below(kSigns.size());
    const std::size_t name = random.below(kNames.size());
    const double factor = static_cast<double>(random.below(4000)) / 1000.0;
    const double offset = static_cast<double>(random.below(4000)) / 1000.0;
    const bool is_minus = random.below(2) == 1;
    const std::string text =
        fmt::format("{}rmse{}{}{}{}{}*{}{}{}{}{}{}", space(), space(), kSigns.at(sign), space(), factor, space(),
                    space(), kNames.at(name), space(), is_minus ? '-' : '+', space(), offset);
    const Condition condition = parse_condition(text);
    EXPECT_DOUBLE_EQ(condition.limit(2.0), 2.0 * factor + (is_minus ? -offset : offset)) << text;
    EXPECT_EQ(condition.reference == Reference::kPopularity, name == 1) << text;
  }
}

TEST(Condition, AnyTextIsReadOrRefused) {
  constexpr std::string_view kCharacters = " \t<>=*+-.0159e@kprevious popularity rmse";
  Random random(12);
  for (int round = 0; round < 20000; ++round) {
    std::string text = random.below(2) == 0 ? "rmse <" : "";
    for (std::size_t k = random.below(24); k > 0; --k) text += kCharacters[random.below(kCharacters.size())];
    try {
      EXPECT_TRUE(std::isfinite(parse_condition(text).limit(1.0))) << text;
    } catch (const Error& error) {
      EXPECT_EQ(error.code(), ErrorCode::kBadInput) << text;
    }
  }
}

}  // namespace
}  // namespace concerto::test
