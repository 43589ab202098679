// An operator's words, and what they make of the dial.
#include "cluster/control/level_state.hpp"

#include <optional>
#include <string>
#include <variant>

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
  const auto wish =
      std::get<DialWish>(interpret_level_request("bounded items -", {initial_level_setting(config)}, std::nullopt));
  EXPECT_EQ(describe(wish.setting), "items bounded (max_lag 5), users eventual");
}

TEST(LevelRequest, ForTheSameLevelOnlyTakesTheDialFromTheAutomaticChoice) {
  const auto is_change = [](const char* words, bool is_held, bool is_automatic) {
    const auto automatic = is_automatic ? std::optional(DialSetting{}) : std::nullopt;
    return std::holds_alternative<DialWish>(interpret_level_request(words, {{}, is_held}, automatic));
  };
  EXPECT_FALSE(is_change("eventual both -", false, false));
  EXPECT_TRUE(is_change("eventual both -", false, true));
  EXPECT_FALSE(is_change("eventual both -", true, true));
  EXPECT_TRUE(is_change("auto both -", true, true));
  EXPECT_FALSE(is_change("auto both -", false, true));
  EXPECT_FALSE(is_change("auto both -", true, false));
}

TEST(LevelRequest, ForAutoRestoresTheLevelsOfAuto) {
  const DialSetting automatic{{TableLevel{Level::kBounded, 3}, TableLevel{Level::kBounded, 3}}};
  const auto wish = std::get<DialWish>(interpret_level_request("auto both -", {kStrongSetting, true}, automatic));
  EXPECT_EQ(wish.setting, automatic);
  EXPECT_EQ(wish.cause, DialCause::kAuto);
}

}  // namespace
}  // namespace concerto
