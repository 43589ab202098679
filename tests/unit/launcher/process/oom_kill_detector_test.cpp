// Kills for want of memory, in made-up control groups of both versions.
#include "process/oom_kill_detector.hpp"

#include <filesystem>
#include <fstream>

#include <gmock/gmock.h>
#include <unistd.h>

namespace concerto {
namespace {

TEST(OomKillDetector, EachNewKillExplainsOneDeathByTheLeastLimit) {
  const std::filesystem::path top = testing::TempDir() + "memory_kills_" + std::to_string(getpid());
  for (const bool is_unified : {false, true}) {
    std::filesystem::create_directories(top / "own");
    const char* const limit = is_unified ? "memory.max" : "memory.limit_in_bytes";
    const auto count = [&](int kills) {
      std::ofstream(top / "own" / (is_unified ? "memory.events" : "memory.oom_control"))
          << (is_unified ? "max 70\noom 9\n" : "oom_kill_disable 0\nunder_oom 0\n") << "oom_kill " << kills << '\n';
    };
    std::ofstream(top / "own" / limit) << (is_unified ? "max\n" : "9223372036854771712\n");
    count(2);
    OomKillDetector kills({{top / "own", is_unified}, {top, is_unified}});
    EXPECT_EQ(kills.explain_kill(), "");
    count(4);
    EXPECT_THAT(kills.explain_kill(), ::testing::StartsWith("out of memory, killed by the kernel"));
    std::ofstream(top / limit) << "67108864\n";
    EXPECT_THAT(kills.explain_kill(), ::testing::StartsWith("out of memory, killed at the limit of 64 MiB"));
    EXPECT_EQ(kills.explain_kill(), "");
    count(5);
    std::ofstream(top / "memory.stat") << "cache 0\nhierarchical_memory_limit 33554432\n";
    EXPECT_THAT(kills.explain_kill(), ::testing::HasSubstr(is_unified ? "64 MiB" : "32 MiB"));
    count(7);
    kills.expire_old_kills();
    EXPECT_NE(kills.explain_kill(), "");
    kills.expire_old_kills();
    EXPECT_EQ(kills.explain_kill(), "") << "the other kill has hit no rank";
    std::filesystem::remove_all(top);
  }
  EXPECT_EQ(OomKillDetector({}).explain_kill(), "");
}

}  // namespace
}  // namespace concerto
