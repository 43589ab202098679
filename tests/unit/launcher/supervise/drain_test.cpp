// Launchers with --leave-on-sigterm, in simulated jobs whose seeds decide the order of events.
#include <algorithm>
#include <csignal>
#include <vector>

#include <gmock/gmock.h>

#include "simulated_job.hpp"

namespace concerto::test {
namespace {

constexpr Tick kUntilSettled{6'000};
constexpr int kDrained = 128 + SIGTERM;

struct DrainedJob : SimulatedJob {
  DrainedJob(std::uint64_t seed, Rank min_ranks)
      : SimulatedJob({.nodes = 3, .ranks_per_node = 2, .max_restarts = 9, .min_ranks = min_ranks, .max_ranks = 12},
                     seed, 100, true) {
    advance(RunStage::kTraining);
    run_for(Tick{1'000});
  }
  void drain(std::size_t node) { launchers[node].recovery.signalled(SIGTERM, now); }
  [[nodiscard]] bool is_stopping() const {
    return std::ranges::any_of(
        launchers, [](const SimulatedLauncher& one) { return !one.finish && one.supervisor.is_stopping(); });
  }
};

TEST(Drain, LaunchersAndTheirReplacementsLeaveInAnyOrder) {
  for (std::uint64_t seed = 0; seed < 100 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    DrainedJob job(seed, 4);
    Random random(seed, 1);
    std::vector<std::size_t> working = {0, 1, 2};
    std::vector<int> expected(8, kDrained);
    for (int round = 0; round < 5; ++round) {
      std::size_t& node = working[random.below(3)];
      job.drain(node);
      job.run_for(kUntilSettled);
      ASSERT_TRUE(job.launchers[node].finish && job.roster.members.size() == 4);
      node = job.launchers.size();
      job.add_launcher(2, true);
      job.run_for(kUntilSettled);
      ASSERT_EQ(job.roster.members.size(), 6U);
    }
    for (const std::size_t node : working) expected[node] = 0;
    EXPECT_TRUE(job.launchers[std::ranges::min(working)].has_inherited || std::ranges::min(working) == 0);
    EXPECT_EQ(job.conclude(), expected);
  }
}

TEST(Drain, AJobThatNeedsTheWorkersStopsAndIsRetried) {
  for (std::uint64_t seed = 0; seed < 40 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    const bool are_all_drained = seed % 2 == 0;
    DrainedJob job(seed, are_all_drained ? 0 : 5);
    for (std::size_t node = 0; node < 3; ++node) {
      if (are_all_drained || node == seed % 3) job.drain(node);
    }
    job.run_for(kUntilSettled);
    EXPECT_TRUE(job.is_stopping());
    EXPECT_THAT(job.conclude(), testing::Each(kDrained));
  }
}

TEST(Drain, AfterTrainingTheModelIsStillWritten) {
  DrainedJob job(1, 0);
  job.advance(RunStage::kPublishing);
  job.run_for(Tick{1'000});
  job.drain(0);
  job.run_for(kUntilSettled);
  EXPECT_FALSE(job.is_stopping());
  EXPECT_THAT(job.conclude(), testing::Each(0));
}

}  // namespace
}  // namespace concerto::test
