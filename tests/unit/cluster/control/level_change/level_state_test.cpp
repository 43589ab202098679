// An operator's words, and what they make of the dial.
#include "cluster/control/level_change/level_state.hpp"

#include <gtest/gtest.h>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

TEST(LevelRequest, ComesBackAndNoOtherWordsPassForIt) {
  Random random(1);
  for (int i = 0; i < 2000; ++i) {
    LevelRequest request;
    if (random() % 4 != 0) request.level = static_cast<Level>(random() % 3);
    if (random() % 2 != 0) request.table = static_cast<Side>(random() % 2);
    if (random() % 2 != 0) request.max_lag = random() % (kHighestMaxLag + 1);
    std::string words = encode_level_request(request);
    ASSERT_EQ(parse_level_request(words), request);
    ASSERT_NE(parse_level_request(words.substr(0, random.below(words.size()))), request);
    ASSERT_FALSE(parse_level_request(words + " "));
    char& changed = words[random.below(words.size())];
    changed = static_cast<char>(changed ^ (1 << random.below(8)));
    ASSERT_NE(parse_level_request(words), request);
  }
  EXPECT_FALSE(parse_level_request("bounded both 1000001"));
}

TEST(LevelRequest, ChangesOnlyWhatItNames) {
  ReplicationConfig config;
  config.level = "eventual";
  config.max_lag = 5;
  config.rounds = 4;
  EXPECT_EQ(initial_level_setting(config).steps[0], 16U);
  config.control = "manual";
  const auto wish =
      std::get<DialWish>(interpret_level_request("bounded items -", {initial_level_setting(config)}, false));
  EXPECT_EQ(describe(wish.setting), "items bounded (max_lag 5), users eventual");
  EXPECT_EQ(wish.setting.steps[0], 4U);
}

TEST(LevelRequest, ForTheSameLevelOnlyTakesTheDialFromTheAutomaticChoice) {
  const auto is_change = [](const char* words, bool is_held, bool is_automatic) {
    return std::holds_alternative<DialWish>(interpret_level_request(words, {{}, is_held}, is_automatic));
  };
  EXPECT_FALSE(is_change("eventual both -", false, false));
  EXPECT_TRUE(is_change("eventual both -", false, true));
  EXPECT_FALSE(is_change("eventual both -", true, true));
  EXPECT_TRUE(is_change("auto both -", true, true));
  EXPECT_FALSE(is_change("auto both -", false, true));
  EXPECT_FALSE(is_change("auto both -", true, false));
}

}  // namespace
}  // namespace concerto
