// Keys of a run whose level, owners or emulated conditions change.
#include <gmock/gmock.h>

#include "config_support.hpp"

namespace concerto::test {
namespace {

using testing::HasSubstr;

TEST(ControlKeys, SayWhetherAJobMayRelax) {
  EXPECT_FALSE(parse("").replication.may_relax());
  EXPECT_FALSE(parse("", {"replication.placement=leased"}).replication.may_relax());
  for (const std::string one : {"level=bounded", "control=manual", "control=auto", "control=sentinel"}) {
    EXPECT_TRUE(parse("", {"replication." + one}).replication.may_relax()) << one;
  }
}

TEST(ControlKeys, SayAtWhichLevelARunStarts) {
  EXPECT_EQ(parse("", {"replication.control=manual"}).replication.level, "strong");
  EXPECT_EQ(parse("", {"replication.control=sentinel"}).replication.level, "eventual");
  EXPECT_EQ(parse("", {"replication.control=auto", "replication.level=strong"}).replication.level, "eventual");
  for (const std::string bound : {"replication.level=bounded", "replication.max_lag=3"})
    EXPECT_EQ(parse("", {"replication.control=auto", bound}).replication.level, "bounded") << bound;
  const Config named = parse("", {"replication.control=sentinel", "replication.level=strong"});
  EXPECT_EQ(parse_config(config_to_toml(named), "again.toml", {}).replication.level, "strong");
}

TEST(ControlKeys, ARefusalNamesTheKeyThatIsInTheWay) {
  EXPECT_THAT(error_of("", {"replication.level=auto"}), HasSubstr("did you mean replication.control = \"auto\"?"));
  EXPECT_THAT(error_of("", {"replication.control=auto", "compute.deterministic=true"}),
              HasSubstr("replication.control = \"auto\" depends on timing"));
  EXPECT_THAT(error_of("", {"replication.placement=leased", "compute.deterministic=true"}),
              HasSubstr("replication.placement = \"leased\" depends on timing"));
}

TEST(RemovedKeys, AreRefusedWithTheStepToTake) {
  for (const std::string key :
       {"items.hot.rows", "items.hot.max_lag", "users.hot.rows", "users.hot.max_lag", "sentinel.max_loss_gap"}) {
    EXPECT_THAT(error_of("", {"replication.control=sentinel", "replication." + key + "=1"}),
                testing::MatchesRegex(".*: replication." + key + " has been removed, because .*; delete it"));
  }
  EXPECT_THAT(error_of("[replication.items.hot]\nrows = 0.01\n"),
              testing::StartsWith("run.toml:5: replication.items.hot has been removed"));
  EXPECT_THAT(error_of("[replication.sentinel]\nmax_loss_gap = 0.1\n"),
              testing::StartsWith("run.toml:6: replication.sentinel.max_loss_gap has been removed"));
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
