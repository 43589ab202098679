// The words and the bytes of a change of the level.
#include "cluster/control/dial.hpp"

#include <cstddef>
#include <random>
#include <string>

#include <gtest/gtest.h>

namespace concerto {
namespace {

DialSetting both_tables_at(Level level) {
  return {{TableLevel{level, 2}, TableLevel{level, 2}}};
}

TEST(Dial, SaysASettingInWords) {
  DialSetting setting = both_tables_at(Level::kBounded);
  EXPECT_EQ(describe(setting), "bounded (max_lag 2)");
  setting.levels[static_cast<std::size_t>(Side::kItems)].level = Level::kEventual;
  EXPECT_EQ(describe(setting), "items eventual, users bounded (max_lag 2)");
  setting.levels[0].level = Level::kStrong;
  EXPECT_EQ(describe(setting), "items eventual, users strong");
  EXPECT_TRUE(setting.is_relaxed());
  EXPECT_EQ(describe(kStrongSetting), "strong");
  EXPECT_FALSE(kStrongSetting.is_relaxed());
}

TEST(Dial, ParsesJustWhatItWrites) {
  const std::string bytes =
      encode_dial_change({{both_tables_at(Level::kBounded), DialCause::kAuto, "why", "r1"}, 9, 1.5});
  EXPECT_EQ(encode_dial_change(parse_dial_change(bytes).value_or(DialChange{})), bytes);
  EXPECT_FALSE(parse_dial_change(bytes + ' '));
  for (std::size_t size = 0; size < bytes.size(); ++size) EXPECT_FALSE(parse_dial_change(bytes.substr(0, size)));

  std::mt19937 random(1);
  for (int i = 0; i < 2000; ++i) {
    std::string other = bytes;
    other[random() % other.size()] = static_cast<char>(random());
    const auto change = parse_dial_change(other);
    EXPECT_TRUE(!change || encode_dial_change(*change) == other);
  }
}

}  // namespace
}  // namespace concerto
