// What launchers do about losses, rule by rule, and then under drawn faults.
#include <algorithm>
#include <csignal>
#include <cstdint>
#include <string>
#include <vector>

#include <gmock/gmock.h>

#include "simulated_job.hpp"

namespace concerto::test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr Tick kWhile{2'500};

JobPolicy pairs(std::uint32_t nodes, std::uint32_t max_restarts, Rank min_ranks = 0) {
  return {.nodes = nodes,
          .ranks_per_node = 2,
          .max_restarts = max_restarts,
          .min_ranks = min_ranks,
          .max_ranks = 2 * nodes + 3};
}

/// No launcher has seen yet that its ranks have joined.
struct TrainingJob : SimulatedJob {
  explicit TrainingJob(const JobPolicy& policy, std::uint64_t seed = 1, std::uint32_t slots = 100)
      : SimulatedJob(policy, seed, slots) {
    advance(RunStage::kTraining);
  }
  void lose(Rank rank, const ExitStatus& status = kKilled, const std::string& cause = {}) {
    end_process(rank, status, cause);
    run_for(kWhile);
  }
};

TEST(JobRecovery, RestartsThenDropsThenFails) {
  TrainingJob job(pairs(2, 1, 3));
  job.lose(1);
  EXPECT_TRUE(job.roster.has(1, 2));
  job.lose(2, {.value = 139});  // as a shell tells of SIGSEGV
  EXPECT_THAT(job.roster.ranks(), ElementsAre(0, 1, 3));
  job.lose(0);
  EXPECT_THAT(job.failure, HasSubstr("(--max-restarts 1), and too few workers remain (--min-ranks 3)"));
  EXPECT_FALSE(job.store.contains(run_keys::death(0, 1)));
  EXPECT_THAT(job.conclude(), ElementsAre(137, 137));
}

TEST(JobRecovery, SomeEndsAreNoLosses) {
  for (const int status : {1, 2, 3, 4, 130, 137, 141}) {
    TrainingJob job(pairs(1, 9, 1));
    job.lose(1, {.value = status}, status == 137 ? "out of memory" : "");
    EXPECT_THAT(job.conclude(), ElementsAre(status));
  }
}

TEST(JobRecovery, AWorkerThatDiesWhileLoadingIsRestarted) {
  SimulatedJob starting(pairs(1, 9));
  starting.end_process(1);
  starting.run_for(kWhile);
  EXPECT_EQ(starting.failure, "");
  EXPECT_EQ(starting.starts.size(), 3U);
}

TEST(JobRecovery, AStatusOfItsOwnEndsTheJobAlsoOfAnExpelledOrAdoptedRank) {
  for (const int status : {1, 2, 3, 4, 130}) {
    TrainingJob adopting(pairs(2, 9));
    adopting.admits = false;
    adopting.freeze(1);
    adopting.run_for(kWhile);
    adopting.lose(2, {.value = status});
    EXPECT_THAT(adopting.conclude(), ElementsAre(status, -1));
    for (const bool is_next_life : {false, true}) {
      TrainingJob job(pairs(1, 9));
      job.admits = false;
      job.change(RosterChange::kLost, {1, 1});
      if (is_next_life) job.lose(1, {.value = 1});
      job.lose(1, {.value = status});
      EXPECT_THAT(job.conclude(), ElementsAre(status == 1 ? 0 : status));  // 1 is how the fenced end
    }
  }
}

TEST(JobRecovery, ALifeThatStaysStoppedOrHangsBeforeItJoinsIsReplaced) {
  TrainingJob job({.nodes = 1, .ranks_per_node = 3, .max_restarts = 9, .max_ranks = 3});
  job.admits = false;
  job.lose(1);
  JobRecovery& recovery = job.launchers[0].recovery;
  recovery.set_suspended(0, true, job.now);  // a member is the others' to judge
  recovery.set_suspended(1, true, job.now);
  job.run_for(kWhile);
  recovery.set_suspended(1, false, job.now);
  job.run_for(RecoveryOptions{}.join_limit - 3 * kWhile);
  EXPECT_TRUE(recovery.is_running({1, 2}));
  job.run_for(3 * kWhile);
  ASSERT_TRUE(recovery.is_running({1, 3}));
  recovery.set_suspended(1, true, job.now);
  job.run_for(3 * kWhile);
  EXPECT_TRUE(recovery.is_running({0, 1}) && recovery.is_running({1, 4}));
}

TEST(JobRecovery, AfterTheRunAScriptIsWaitedForUnlessItIsStopped) {
  for (const bool is_stopped : {false, true}) {
    TrainingJob job(pairs(2, 9));
    job.lingerer = 0;
    job.roster.note = "3";
    EXPECT_THAT(job.conclude(), ElementsAre(-1, -1));
    is_stopped ? job.launchers[0].recovery.set_suspended(0, true, job.now) : job.end_process(0, {.value = 139});
    const int status = is_stopped ? 3 : 139;
    EXPECT_THAT(job.conclude(), ElementsAre(status, status));
  }
}

TEST(JobRecovery, ARankWhoseLeaveWasCalledOffIsStartedAgain) {
  TrainingJob job(pairs(1, 9));
  job.change(RosterChange::kLeaving, {1, 1});
  job.lose(0);
  job.lose(1);
  EXPECT_TRUE(job.roster.has(0, 2) && job.roster.has(1, 2));
}

TEST(JobRecovery, TheLossOfAllMembersEndsTheJob) {
  TrainingJob job(pairs(2, 9));
  for (Rank rank = 0; rank < 4; ++rank) job.end_process(rank);
  job.run_for(kWhile);
  EXPECT_NE(job.failure, "");
  EXPECT_TRUE(job.launchers[0].finish && job.launchers[1].finish);
}

TEST(JobRecovery, AStoppedMemberIsNotWaitedForWhenTheOthersAreDead) {
  TrainingJob job(pairs(2, 9));
  job.stands_still = true;
  for (const Rank rank : {0U, 2U}) job.launchers[rank / 2].recovery.set_suspended(rank, true, job.now);
  job.run_for(6 * kWhile);
  for (const Rank rank : {1U, 3U}) job.lose(rank);
  EXPECT_EQ(job.failure, "");
  job.run_for(RecoveryOptions{}.fencing_grace);
  EXPECT_NE(job.failure, "");
  EXPECT_TRUE(job.launchers[0].finish && job.launchers[1].finish);
}

TEST(JobRecovery, AJobEndsIfAllItsWorkersStaySuspended) {
  const RecoveryOptions limits;
  for (const bool has_met : {false, true}) {
    for (const std::uint32_t nodes : {1U, 2U}) {
      SimulatedJob job(pairs(nodes, 9), 1, 100, false, has_met);
      job.stands_still = true;
      for (Rank rank = 0; rank < 2 * nodes; ++rank) job.launchers[rank / 2].recovery.set_suspended(rank, true, job.now);
      job.run_for(limits.fencing_grace - kWhile + (nodes > 1 ? limits.join_limit : Tick{0}));
      EXPECT_EQ(job.failure, "");
      job.run_for(2 * kWhile);
      for (const SimulatedLauncher& one : job.launchers) EXPECT_EQ(one.finish.value_or(Finish{}).status, 137);
    }
  }
}

TEST(JobRecovery, BeforeTheRendezvousWorkersAreWaitedForWhileOneOfThemRuns) {
  SimulatedJob job(pairs(1, 9), 1, 100, false, false);
  job.stands_still = true;
  job.launchers[0].recovery.set_suspended(0, true, job.now);
  job.run_for(2 * RecoveryOptions{}.join_limit);
  EXPECT_EQ(job.launchers[0].processes.size(), 2U);
  job.end_process(1, {});
  job.run_for(kWhile);
  EXPECT_THAT(job.failure, HasSubstr("rank 0 (process 1) ended with signal 9"));
}

TEST(JobRecovery, ASecondSignalEndsAJoinerAlone) {
  TrainingJob job(pairs(1, 9, 2));
  job.add_launcher(1);
  job.run_for(kWhile);
  for (int i = 0; i < 2; ++i) {
    EXPECT_TRUE(job.roster.has(2, 1));
    job.launchers[1].recovery.signalled(SIGINT, job.now);
    job.run_for(kWhile);
  }
  EXPECT_TRUE(job.launchers[0].recovery.view().has_taken_part(1));
  EXPECT_FALSE(job.launchers[0].supervisor.is_stopping());
  EXPECT_THAT(job.conclude(), ElementsAre(0, 130));
}

TEST(JobRecovery, BackOffGrowsOnlyWhileLivesAreShort) {
  TrainingJob job(pairs(1, 9));
  job.admits = false;
  const auto pause_before = [&job](Incarnation life) {
    const Tick death = job.now;
    job.lose(1);
    return job.starts.at({1, life}).time - death;
  };
  for (Incarnation life = 2; life < 7; ++life) EXPECT_GE(pause_before(life), Tick{25U << life});
  job.run_for(2 * kWhile);
  EXPECT_LT(pause_before(7), Tick{800});
  EXPECT_THAT(job.conclude(), ElementsAre(0));
}

TEST(JobRecovery, TheExpelledAreReplacedWhetherTheyWakeOrNot) {
  TrainingJob job(pairs(2, 9));
  job.change(RosterChange::kLost, {0, 1});
  job.change(RosterChange::kLost, {3, 1});
  job.lose(0, {.value = 1});
  EXPECT_THAT(job.roster.ranks(), ElementsAre(0, 1, 2));
  job.run_for(RecoveryOptions{}.fencing_grace);
  EXPECT_TRUE(job.roster.has(3, 2));
  EXPECT_THAT(job.conclude(), ElementsAre(0, 0));
}

TEST(JobRecovery, AfterTrainingLossesAreSurvivedWithoutRestartsAndTheRunKeepsItsStatus) {
  TrainingJob job(pairs(2, 9));
  job.advance(RunStage::kPublishing);
  job.lose(0);
  EXPECT_THAT(job.roster.ranks(), ElementsAre(1, 2, 3));
  EXPECT_EQ(job.starts.size(), 4U);
  job.roster.note = "3";
  job.end_process(1);
  EXPECT_THAT(job.conclude(), ElementsAre(3, 3));
}

TEST(JobRecovery, RanksOfALostLauncherAreSpreadAndHandedToItsSuccessor) {
  TrainingJob job(pairs(3, 9));
  job.freeze(0);
  job.run_for(kWhile);
  EXPECT_NE(job.starts.at({0, 2}).node, job.starts.at({1, 2}).node);
  EXPECT_TRUE(job.launchers[1].has_inherited && !job.launchers[2].has_inherited);
  job.launchers[0].is_frozen = false;
  job.add_launcher(2, true);
  job.run_for(kWhile);
  EXPECT_EQ(job.store[run_keys::request("relief-0-2")], "leave 0 2");
  EXPECT_EQ(job.store[run_keys::request("relief-1-2")], "leave 1 2");
  EXPECT_THAT(job.conclude(), ElementsAre(1, 0, 0, 0));
}

TEST(JobRecovery, NoGpuGetsASecondRank) {
  for (const Rank least : {0U, 3U}) {
    TrainingJob job(pairs(2, 9, least), 1, 2);
    job.freeze(1);
    job.run_for(8 * kWhile);
    EXPECT_EQ(job.starts.size(), 4U);
    EXPECT_THAT(job.conclude(), ElementsAre(least == 0 ? 0 : 1, -1));
  }
}

TEST(JobRecovery, WhoHasLeftGoesAndItsNumbersAreFree) {
  TrainingJob job(pairs(2, 0));
  job.run_for(kWhile);
  for (const Rank rank : {0U, 1U}) {
    job.change(RosterChange::kLeft, {rank, 1});
    job.lose(rank, {});
  }
  EXPECT_TRUE(job.launchers[0].finish.value_or(Finish{}).job_goes_on);
  job.add_launcher(4);
  job.run_for(kWhile);
  EXPECT_THAT(job.roster.ranks(), ElementsAre(0, 2, 3, 4, 5, 6));  // those of founders are taken last
  EXPECT_THAT(job.conclude(), ElementsAre(0, 0, 0));
}

TEST(JobRecovery, AGuestFailsAloneEvenInAJobThatSurvivesNothing) {
  TrainingJob job(pairs(1, 0));
  job.admits = false;
  for (const std::uint32_t entries : {4U, 1U, 1U, 1U}) {
    job.add_launcher(entries);
    job.run_for(kWhile);
  }
  job.launchers[3].recovery.signalled(SIGINT, job.now);
  job.freeze(4);
  job.lose(2, {.value = 7});
  EXPECT_FALSE(job.launchers[0].recovery.view().has_taken_part(2));
  EXPECT_THAT(job.conclude(), ElementsAre(0, 2, 7, 130, -1));
}

TEST(JobRecovery, AStopReachesTheRunFromALauncherWithoutMembers) {
  for (const std::uint32_t restarts : {0U, 9U}) {
    TrainingJob job(pairs(2, restarts, 1));
    job.admits = false;
    job.lose(0);
    job.lose(1);
    job.launchers[0].recovery.signalled(SIGTERM, job.now);
    job.run_for(kWhile);
    EXPECT_EQ(job.launchers[1].supervisor.stop_signal(), SIGTERM);
    job.launchers[1].recovery.signalled(SIGTERM, job.now);  // its first, which kills nobody
    EXPECT_THAT(job.conclude(), ElementsAre(0, 0));
  }
}

/// Spares the rank `safe` and its launcher.
void strike(TrainingJob& job, Random& random, Rank safe) {
  const RosterMember member = job.roster.members[random.below(job.roster.members.size())];
  const auto node = static_cast<std::uint32_t>(random.below(job.launchers.size()));
  const auto rank = static_cast<Rank>(random.below(8));
  const std::uint64_t kind = random.below(8);
  if (kind < 3 && rank != safe) job.end_process(rank);
  if (kind == 3 && member.rank != safe) job.change(RosterChange::kLost, {member.rank, member.incarnation});
  if (kind == 4 && node != safe / 2) job.freeze(node);
  if (kind == 5) job.launchers[node].is_frozen = false;
  if (kind == 6 && job.failure.empty()) job.add_launcher(1 + rank % 2);
}

TEST(JobRecovery, UnderDrawnFaultsLimitsHoldVacanciesAreFilledAndAllEnd) {
  for (std::uint64_t seed = 0; seed < 100 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    Random random(seed, 1);
    const auto draw = [&random](std::uint32_t bound) { return static_cast<std::uint32_t>(random.below(bound)); };
    const std::uint32_t nodes = 1 + draw(3);
    const std::uint32_t restarts = seed % 2 == 0 ? 100 : 1 + draw(3);
    const JobPolicy policy = pairs(nodes, restarts, draw(2 * nodes));
    const Rank safe = draw(2 * nodes);
    TrainingJob job(policy, seed);
    for (int i = 0; i < 10; ++i) {
      strike(job, random, safe);
      job.run_for(Tick{draw(300)});
    }
    RunView truth(policy);
    const auto is_whole = [&] {
      job.run_for(kWhile);
      for (const auto& [key, value] : job.store) truth.ingest(key, value);
      return !job.failure.empty() || job.roster.members.size() == truth.expected_worker_count();
    };
    for (int i = 0; !is_whole(); ++i) ASSERT_LT(i, 10);
    EXPECT_LE(truth.restarts(), restarts);
    EXPECT_GE(truth.expected_worker_count(), policy.min_ranks == 0 ? policy.world_size() : policy.min_ranks);
    EXPECT_TRUE(job.failure.empty() || truth.restarts() == restarts) << job.failure;
    const std::vector<int> statuses = job.conclude();
    EXPECT_EQ(statuses[safe / 2] == 0, job.failure.empty());
    for (const SimulatedLauncher& one : job.launchers) EXPECT_TRUE(one.is_frozen || one.finish) << one.node;
  }
}

}  // namespace
}  // namespace concerto::test
