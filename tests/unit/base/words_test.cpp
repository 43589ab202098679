// Words that people mistype, and words that are written between separators.
#include <array>

#include <gtest/gtest.h>

#include "base/delimited.hpp"
#include "base/nearest.hpp"

namespace concerto {
namespace {

TEST(LikelyWord, IsOneThatDiffersLittle) {
  constexpr std::array<std::string_view, 3> kKnown = {"recommend", "prepare", "similar"};
  EXPECT_EQ(likely_word("recomend", kKnown), "recommend");
  EXPECT_EQ(likely_word("simlar", kKnown), "similar");
  EXPECT_EQ(likely_word("fly", kKnown), "");
  EXPECT_EQ(likely_word("fly", {}), "");
}

TEST(DelimitedField, IsQuotedWhereItWouldBeMisread) {
  EXPECT_EQ(delimited_field("Alien, the", ','), "\"Alien, the\"");
  EXPECT_EQ(delimited_field("Alien, the", '\t'), "Alien, the");
  EXPECT_EQ(delimited_field("5\" pipe", ','), "\"5\"\" pipe\"");
  EXPECT_EQ(delimited_field("5\" pipe", '\t'), "5\" pipe");
  EXPECT_EQ(delimited_field("\"Heroes\"", '\t'), "\"\"\"Heroes\"\"\"");
  EXPECT_EQ(delimited_field("two\nlines", '\t'), "\"two\nlines\"");
  EXPECT_EQ(delimited_field("=1+1", ','), "=1+1");
}

}  // namespace
}  // namespace concerto
