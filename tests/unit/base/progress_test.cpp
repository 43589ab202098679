// Progress follows the work of threads, and long steps appear in the log.
#include <future>
#include <string>

#include <gmock/gmock.h>

#include "base/progress/activity.hpp"
#include "base/progress/long_step.hpp"

namespace concerto {
namespace {

TEST(Activity, RisesWithoutBeingReported) {
  const WorkingThread working;
  const std::uint64_t before = progress_counter();
  std::uint64_t now = before;
  for (int look = 0; look < 10'000'000 && now == before; ++look) now = progress_counter();
  EXPECT_GT(now, before);
}

TEST(Activity, NoWorkIsOwedWhileWaitingForPeers) {
  EXPECT_FALSE(is_progress_expected());
  const AwaitedWork owed;
  {
    const PeerWait waiting;
    EXPECT_FALSE(is_progress_expected());
  }
  EXPECT_TRUE(is_progress_expected());
}

TEST(LongSteps, TheOutermostIsShownWithItsAdvice) {
  std::promise<std::string> advised;
  const Log log([&](LogLevel, const std::string& line) {
    if (line.ends_with("take a sample")) advised.set_value(line);
  });
  const StepLog shown(log, std::chrono::milliseconds(5));
  LongStep outer("evaluating", "take a sample");
  const LongStep inner("ranking");
  outer.set_progress(1, 10);
  EXPECT_THAT(advised.get_future().get(), testing::StartsWith("evaluating: 10% done, about "));
}

}  // namespace
}  // namespace concerto
