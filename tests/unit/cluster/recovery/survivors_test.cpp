// What ranks can tell of each other by the file system alone.
#include "cluster/recovery/survivors.hpp"

#include <chrono>
#include <optional>
#include <random>
#include <string>

#include <gtest/gtest.h>

namespace concerto {
namespace {

TEST(RunPresence, ShowsOtherMembersOfTheSameRunUntilTheyWithdrawOrEnd) {
  constexpr std::chrono::milliseconds kNow{0};
  const std::string mark = std::to_string(std::random_device()());
  const RunPresence own(testing::TempDir(), mark);
  const RunPresence of_another_run(testing::TempDir(), mark + "x");
  EXPECT_TRUE(own.await_absence(kNow));
  std::optional<RunPresence> ending(std::in_place, testing::TempDir(), mark);
  const RunPresence withdrawing(testing::TempDir(), mark);
  withdrawing.withdraw();
  EXPECT_FALSE(own.await_absence(kNow));
  ending.reset();
  EXPECT_TRUE(own.await_absence(kNow));
}

}  // namespace
}  // namespace concerto
