// Keys of a run whose level, owners or emulated conditions change.
#include <gmock/gmock.h>

#include "config_support.hpp"

namespace concerto::test {
namespace {

using testing::HasSubstr;

TEST(ControlKeys, OnlyPlainStrongUsesCollectives) {
  EXPECT_FALSE(parse("").replication.is_asynchronous());
  for (const std::string one : {"level=bounded", "control=manual", "control=auto", "placement=leased"}) {
    EXPECT_TRUE(parse("", {"replication." + one}).replication.is_asynchronous()) << one;
  }
}

TEST(ControlKeys, SayAtWhichLevelARunStarts) {
  EXPECT_EQ(parse("", {"replication.control=manual"}).replication.level, "strong");
  EXPECT_EQ(parse("", {"replication.control=sentinel"}).replication.level, "eventual");
  EXPECT_EQ(parse("", {"replication.control=auto", "replication.level=strong"}).replication.level, "bounded");
  const Config named = parse("", {"replication.control=sentinel", "replication.level=strong"});
  EXPECT_EQ(parse_config(config_to_toml(named), "again.toml", {}).replication.level, "strong");
}

TEST(ControlKeys, ARefusalNamesTheKeyThatIsInTheWay) {
  EXPECT_THAT(error_of("", {"replication.level=auto"}), HasSubstr("did you mean replication.control = \"auto\"?"));
  EXPECT_THAT(error_of("", {"replication.control=auto", "compute.deterministic=true"}),
              HasSubstr("replication.control = \"auto\" depends on timing"));
  EXPECT_THAT(error_of("", {"replication.placement=leased", "replication.collective=grams"}),
              HasSubstr("needs replication.placement = \"ring\""));
}

TEST(HotKeys, AreAShareAndALag) {
  const std::string hot = "[replication.items.hot]\nrows = 0.01\nmax_lag = 1\n";
  const Config config = parse(hot, {"replication.level=eventual"});
  EXPECT_EQ(config.replication.items.hot.rows, 0.01);
  EXPECT_EQ(config.replication.items.hot.max_lag, 1U);
  EXPECT_THAT(error_of(hot), HasSubstr("run.toml:6: replication.items.hot.rows needs replication.level"));
  EXPECT_THAT(error_of("", {"replication.items.hot.rows=100"}), HasSubstr("a fraction from 0 to 0.5"));
  EXPECT_THAT(error_of("", {"replication.items.hot.max_lag=1"}), HasSubstr("needs replication.items.hot.rows"));
}

TEST(PhaseKeys, ComeBackAsTheyWereGiven) {
  const Config config = parse(
      "[[emulation.phases]]\nfrom_seconds = 0\nslow_ranks = 1\nslow_factor = 3\nfirst_slow_rank = 0\n"
      "[[emulation.phases]]\nfrom_seconds = 2.5\n",
      {"emulation.pace=2", "compute.threads=1", "model.defaults=fixed"});
  const std::string json = config_to_json(config);
  EXPECT_THAT(json, HasSubstr(R"("phases":[{"from_seconds":0.0,"slow_ranks":1,"slow_factor":3.0,)"
                              R"("slow_share":1.0,"first_slow_rank":0},{"from_seconds":2.5,"slow_ranks":0,)"
                              R"("slow_factor":1.0,"slow_share":1.0}])"));
  EXPECT_EQ(config_to_json(parse_config(config_to_toml(config), "again.toml", {})), json);
}

TEST(PhaseKeys, AMistakeIsNamedWithItsPhase) {
  const auto error = [](const std::string& phases) { return error_of("", {"emulation.phases=" + phases}); };
  EXPECT_THAT(error("3"), HasSubstr("must be a list of tables"));
  EXPECT_THAT(error("[3]"), HasSubstr("one element is not a table"));
  EXPECT_THAT(error("[{slow_ranks = 1}]"), HasSubstr("needs from_seconds in phase 1"));
  EXPECT_THAT(error("[{from_seconds = 2}, {from_seconds = 2}]"), HasSubstr("in phase 2, and it must be later than"));
  EXPECT_THAT(error("[{from = 2}]"), HasSubstr("unknown key from in phase 1; the keys of a phase are from_seconds, "));
  EXPECT_THAT(error("[{from_seconds = 2, slow_factor = 0}]"), HasSubstr("slow_factor of phase 1 must be"));
  EXPECT_THAT(error("[{from_seconds = 2}]"), HasSubstr("needs emulation.pace"));
}

}  // namespace
}  // namespace concerto::test
