// The supervisor among several launchers: before all have joined, and when a machine or the store is gone.
#include <csignal>
#include <optional>

#include <gmock/gmock.h>

#include "supervise/supervisor.hpp"

namespace concerto {
namespace {

/// One of four launchers with a rank each, at time 0 unless said otherwise: no limit runs out.
class GatheringTest : public ::testing::Test {
 protected:
  static Supervisor waiting(std::uint32_t node) {
    SupervisorOptions options;
    options.ranks = {node};
    options.node = node;
    options.nodes = 4;
    options.rendezvous = "a:1";
    Supervisor supervisor(options);
    supervisor.gather({});
    return supervisor;
  }
  static Supervisor training(std::uint32_t node) {
    Supervisor supervisor = waiting(node);
    for (std::uint32_t i = 0; i < 4; ++i) supervisor.node_joined(i, std::string(1, static_cast<char>('a' + i)), {});
    supervisor.started(node, 100, {});
    (void)supervisor.take_effects();
    return supervisor;
  }
  /// The one effect of this kind since the last call.
  template <class Effect>
  static Effect the(Supervisor& supervisor) {
    std::vector<Effect> found;
    for (const SupervisorEffect& effect : supervisor.take_effects()) {
      if (const auto* one = std::get_if<Effect>(&effect)) found.push_back(*one);
    }
    EXPECT_EQ(found.size(), 1U);
    return found.at(0);
  }
};

TEST_F(GatheringTest, RanksStartWhenAllHaveJoinedAndWhoIsMissingIsSaid) {
  Supervisor supervisor = waiting(0);
  supervisor.node_joined(2, "c", {});
  EXPECT_TRUE(supervisor.take_effects().empty());
  supervisor.tick(kFirstReminder);
  EXPECT_EQ(the<Notice>(supervisor).text, "waiting for launchers 1, 3 to join at a:1");
  EXPECT_EQ(supervisor.next_deadline(), kFirstReminder + kNextReminder);
  supervisor.node_joined(1, "b", kFirstReminder);
  supervisor.node_joined(3, "d", kFirstReminder);
  EXPECT_EQ(the<SpawnRank>(supervisor).rank, 0U);
  EXPECT_EQ(supervisor.next_deadline(), std::nullopt);
}

TEST_F(GatheringTest, AJobThatIsCalledOffWaitsForNobodyWhoHasNotCome) {
  Supervisor supervisor = waiting(0);
  supervisor.node_joined(2, "c", {});
  supervisor.signalled(SIGINT, {});
  supervisor.job_failed(the<PublishFailure>(supervisor).failure, {});
  EXPECT_FALSE(supervisor.is_over());
  supervisor.node_left(2, {});
  EXPECT_EQ(the<Finish>(supervisor).status, 130);
}

TEST_F(GatheringTest, AMachineWhoseLossMadeRanksFailIsNamedThoughTheyWereFaster) {
  Supervisor supervisor = training(1);
  supervisor.exited(1, {false, 1}, {});
  supervisor.job_failed(the<PublishFailure>(supervisor).failure, {});
  supervisor.node_heard(0, {});
  supervisor.node_heard(2, {});
  supervisor.node_lost(3, "no word", {});
  EXPECT_THAT(the<Finish>(supervisor).losses,
              ::testing::ElementsAre(JobFailure{3, kNoRank, 1, "lost the launcher and rank 3: no word", {}}));
  EXPECT_EQ(supervisor.name_of(3), "node 3 (d)");
}

TEST_F(GatheringTest, ASilentStoreFailsOnlyAJobWhoseRanksStillRun) {
  Supervisor well = training(1);
  well.store_wavers(true, {});
  Supervisor failing = well;
  failing.exited(1, {false, 5}, {});
  EXPECT_EQ(the<Finish>(failing).status, 5);
  Supervisor stopped = well;
  stopped.signalled(SIGTERM, {});
  stopped.exited(1, {}, {});
  EXPECT_EQ(the<Finish>(stopped).status, 0);
  Supervisor cut_off = well;
  cut_off.store_gone(false, "etcd is lost", {});
  cut_off.exited(1, {}, {});
  EXPECT_EQ(the<Finish>(cut_off).failure, (JobFailure{1, kNoRank, 1, "etcd is lost", {}}));

  well.exited(1, {}, {});
  EXPECT_EQ(well.next_deadline(), Tick{3'000});
  Supervisor last = well;
  well.tick(Tick{3'000});
  EXPECT_EQ(the<Finish>(well).status, 0);
  last.store_wavers(false, {});
  EXPECT_EQ(last.next_deadline(), std::nullopt);
  for (const std::uint32_t node : {0U, 2U, 3U}) last.node_lost(node, "no word", {});
  EXPECT_EQ(the<Finish>(last).status, 0);
}

TEST_F(GatheringTest, LaunchersThatAreStoppedInTurnLetTheModelBeWritten) {
  Supervisor supervisor = training(1);
  supervisor.node_stopping(0, SIGTERM);
  EXPECT_EQ(the<Notice>(supervisor).text, "node 0 (a) received SIGTERM and is stopping rank 0");
  supervisor.exited(1, {}, {});
  supervisor.signalled(SIGTERM, {});
  for (const std::uint32_t node : {0U, 2U, 3U}) supervisor.node_ended(node, {});
  EXPECT_EQ(the<Finish>(supervisor).status, 0);
}

TEST(Numbered, StaysShort) {
  EXPECT_EQ(numbered("rank", {0, 1, 2, 5}), "ranks 0 to 2, 5");
  EXPECT_EQ(numbered("rank", {0, 2, 4, 6, 8, 10, 12, 14, 16, 17}), "ranks 0, 2, 4, 6, 8, 10, 12, 14 and 2 more");
}

}  // namespace
}  // namespace concerto
