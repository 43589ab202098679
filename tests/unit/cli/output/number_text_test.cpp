// The fast formatting of scores must not change any list.
#include "cli/output/number_text.hpp"

#include <cstdio>
#include <limits>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"

namespace concerto::test::of_number_text {
namespace {

void expect_as_printf(double score) {
  std::array<char, 32> expected{};
  (void)std::snprintf(expected.data(), expected.size(), "x%g", score);
  std::string text = "x";
  append_score(score, text);
  EXPECT_EQ(text, expected.data());
}

TEST(NumberText, ScoresAreWrittenAsPrintfWritesThem) {
  for (const double score : {0.0, -0.0, std::numeric_limits<double>::infinity()}) expect_as_printf(score);
  for (int exponent = -6; exponent <= 4; ++exponent) {
    for (const double digits : {1.0, 1.5, 1.000005, 1.015625, 9.999994, 9.999995, 9.999996}) {
      const double score = digits * std::pow(10.0, exponent);
      for (const double near : {std::nextafter(score, 0.0), score, std::nextafter(score, 1e9)}) expect_as_printf(near);
    }
  }
  Random random(1);
  for (int k = 0; k < 100'000 && !HasFailure(); ++k) {
    const double score = std::pow(10.0, 13.0 * random.uniform() - 6.0);
    expect_as_printf(score);
    expect_as_printf(-static_cast<float>(score));
  }
}

}  // namespace
}  // namespace concerto::test::of_number_text
