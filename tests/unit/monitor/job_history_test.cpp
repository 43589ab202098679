// Reports of workers, and what a history concludes from them.
#include "monitor/job_history.hpp"

#include <random>
#include <string>
#include <vector>

#include <gmock/gmock.h>

#include "monitor/job_metrics.hpp"
#include "monitor/job_page.hpp"
#include "monitor/worker_meter.hpp"

namespace concerto::monitor {
namespace {

using testing::HasSubstr;
using testing::Not;

Roster view_of(std::uint32_t epoch, std::vector<RosterMember> members, RosterChange change = RosterChange::kAdvanced,
               Rank subject = kNoRank) {
  Roster roster;
  roster.epoch = epoch;
  roster.stage = RunStage::kTraining;
  roster.members = std::move(members);
  roster.change = change;
  roster.subject.rank = subject;
  return roster;
}

WorkerProgress report_of_epoch(std::uint32_t epoch, double time) {
  return {.time = time, .run = RunProgress{.epoch = epoch, .epochs = 100'000, .points = {{epoch, 1.0 / epoch}}}};
}

TEST(Progress, IsReadAsItWasWrittenAndDamageIsNeverFatal) {
  const WorkerProgress progress{
      3,   2,     "host",
      1e9, 2.5,   0.5,
      7.0, 4,     1ULL << 40U,
      123, 0.875, RunProgress{5, 9, 1000, 0.25, 1e9, 1e9 - 5, "eventual", false, {{4, {}, {{"rmse", 0.9}}}, {5, 2.0}}}};
  const std::string bytes = encode_progress(progress);
  EXPECT_EQ(parse_progress(bytes), progress);
  for (std::size_t size = 0; size < bytes.size(); ++size) EXPECT_FALSE(parse_progress(bytes.substr(0, size)));
  JobHistory history("job", "");
  for (unsigned seed = 0; seed < 2'000; ++seed) {
    std::mt19937 random(seed);
    std::string damaged = bytes;
    damaged[random() % bytes.size()] = static_cast<char>(random());
    if (auto parsed = parse_progress(damaged)) history.record(*std::move(parsed));
  }
  EXPECT_THAT(history_json(history, 0.0), HasSubstr(R"("job":"job")"));
}

TEST(JobHistory, ComparesEachWorkerWithTheOthers) {
  for (const std::vector<double>& paces : {std::vector{2.0, 6.0}, {2.0, 6.0, 2.0}, {1.0, 6.0, 2.0, 2.5}}) {
    JobHistory history("job", "");
    for (Rank rank = 0; rank < paces.size(); ++rank) history.record(WorkerProgress{.rank = rank, .pace = paces[rank]});
    const JobState state = history.state();
    EXPECT_EQ(state.slowest, 1U);
    EXPECT_EQ(state.workers[1].slowdown, 3.0);
    EXPECT_LE(state.workers[0].slowdown, 1.0);
  }
}

TEST(JobHistory, CountsOnlyMembersAndOnlyReturnsAfterALoss) {
  JobHistory history("job", "");
  history.record(view_of(1, {{0, 1}, {1, 1}}), 0.0);
  history.record(WorkerProgress{.rank = 1, .pace = 9.0});
  history.record(view_of(2, {{0, 1}}, RosterChange::kLost, 1), 1.0);
  history.record(view_of(3, {{0, 1}, {1, 2}}, RosterChange::kJoined, 1), 2.0);
  EXPECT_TRUE(history.state().workers.empty());
  history.record(view_of(4, {{0, 1}}, RosterChange::kLeft, 1), 3.0);
  history.record(view_of(5, {{0, 1}, {1, 3}}, RosterChange::kJoined, 1), 4.0);
  history.record(view_of(2, {{0, 1}}, RosterChange::kLost, 1), 5.0);  // listed again
  history.record(WorkerProgress{.rank = 1, .incarnation = 3});
  history.record(WorkerProgress{.rank = 1, .incarnation = 2, .time = 9.0});
  ASSERT_EQ(history.state().workers.size(), 1U);
  EXPECT_EQ(history.state().workers[0].restarts, 1U);
  EXPECT_EQ(history.events().size(), 4U);
}

TEST(JobHistory, StaysSmallAndForgetsWhatWasRolledBack) {
  JobHistory history("job", "");
  for (std::uint32_t epoch = 1; epoch <= 20'000; ++epoch) history.record(report_of_epoch(epoch, epoch));
  EXPECT_LE(history.curve().size(), 600U);
  EXPECT_LE(history.timelines().begin()->second.size(), 400U);
  EXPECT_EQ(history.curve().begin()->first, 1U);
  EXPECT_GT(std::distance(history.curve().begin(), history.curve().lower_bound(10'000)), 100);
  history.record(report_of_epoch(50, 30'000.0));
  EXPECT_EQ(history.curve().rbegin()->first, 50U);
}

TEST(JobHistory, NamesStayText) {
  JobHistory history("</script><b>", "");
  history.record(WorkerProgress{.host = "a\"\\\n"});
  EXPECT_THAT(page_html(history, 0.0, false), Not(HasSubstr("</script><b>")));
  serve::PrometheusText text;
  write_metrics(history.state(), 0.0, text);
  EXPECT_THAT(std::move(text).response().body, HasSubstr(R"(concerto_worker_staleness{rank="0",host="a\"\\\n"} 0)"));
}

TEST(WorkerMeter, FollowsAWorkerThatSlowsDown) {
  WorkerMeter meter(100, 1);
  const auto pace_after = [&meter](int passes, double seconds) {
    for (int pass = 0; pass < passes; ++pass) {
      meter.record_step(seconds);
      meter.record_pass(0.5);
    }
    return meter.take_report().pace;
  };
  EXPECT_DOUBLE_EQ(pace_after(50, 1.0), 2.0);
  EXPECT_DOUBLE_EQ(pace_after(4, 3.0), 6.0);
}

TEST(JobHistory, AveragesTheConsistencyIndexOverTheMembers) {
  JobHistory history("job", "");
  history.record(view_of(1, {{0, 1}, {1, 1}}), 0.0);
  history.record(WorkerProgress{.rank = 0, .run = RunProgress{.level = "eventual", .is_synchronous = false}});
  EXPECT_FALSE(history.state().consistency);
  history.record(WorkerProgress{.rank = 0, .time = 1.0, .consistency = 1.0});
  history.record(WorkerProgress{.rank = 1, .time = 1.0, .consistency = 0.5});
  EXPECT_EQ(history.state().consistency, 0.75);
  history.record(view_of(2, {{0, 1}}, RosterChange::kLost, 1), 2.0);
  history.record(WorkerProgress{.rank = 0, .time = 3.0, .consistency = 0.875});
  EXPECT_EQ(history.state().consistency, 0.875);
}

}  // namespace
}  // namespace concerto::monitor
