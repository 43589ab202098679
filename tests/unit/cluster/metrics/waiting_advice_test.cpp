// Tests which jobs get advice, and that the advised setting is accepted.
#include "cluster/metrics/waiting_advice.hpp"

#include <gmock/gmock.h>

namespace concerto {
namespace {

class WaitingAdvice : public testing::Test {
 protected:
  void set_busy(const std::vector<double>& fractions, double seconds = 60.0) {
    state_.workers.assign(fractions.size(), {});
    for (Rank rank = 0; rank < fractions.size(); ++rank) {
      monitor::WorkerProgress& progress = state_.workers[rank].progress;
      progress.rank = rank;
      progress.compute_seconds = fractions[rank] * seconds;
      progress.waiting_seconds = seconds - progress.compute_seconds;
      progress.bytes_sent = 10'000'000;
    }
  }

  /// Also checks that the configuration accepts the advised setting.
  [[nodiscard]] std::string advice(const std::vector<std::string>& settings = {}) const {
    const std::string text = "model.objective = \"implicit\"\n";
    std::string line = waiting_advice(parse_config(text, "run.toml", settings, ConfigUse::kAny), state_, job_);
    if (!line.empty())
      (void)parse_config(text + line.substr(line.find("replication.")), "run.toml", settings, ConfigUse::kAny);
    return line;
  }

  monitor::JobState state_{.job = "job", .stage = "done", .run = monitor::RunProgress{.epoch = 10}};
  JobConditions job_{.has_network = true, .can_send_changes = true};
};

TEST_F(WaitingAdvice, NamesTheSlowWorker) {
  set_busy({0.33, 0.95, 0.3, 0.35});
  for (const char* setting : {"replication.level=strong", "replication.level=bounded", "model.objective=explicit",
                              "solver.momentum=0.2", "replication.collective=grams"})
    EXPECT_THAT(advice({setting}), testing::MatchesRegex(R"(rank 1 was slow.* 67% .*control = "auto")"));
  for (const char* setting : {"replication.control=auto", "replication.placement=leased", "compute.deterministic=true"})
    EXPECT_EQ(advice({setting}), "") << setting;
  EXPECT_NE(advice({"model.objective=explicit", "solver.accelerate=true"}), "");
}

TEST_F(WaitingAdvice, FindsAWorkerThatMissesDeadlinesByItsSpeed) {
  set_busy({0.7, 0.7, 0.7, 0.95});
  state_.run->is_synchronous = false;
  EXPECT_EQ(advice({"replication.level=eventual"}), "");
  state_.workers[3].slowdown = 3.0;
  EXPECT_THAT(advice({"replication.level=eventual"}), testing::StartsWith("rank 3 was slow"));
}

TEST_F(WaitingAdvice, NamesEightBitsIfAllWorkersWait) {
  set_busy({0.2, 0.25});
  EXPECT_THAT(advice(), testing::MatchesRegex(R"(.* 75% .*precision = "int8")"));
  for (const char* setting : {"replication.precision=int8", "compute.deterministic=true", "model.objective=explicit",
                              "replication.collective=grams"})
    EXPECT_EQ(advice({setting}), "") << setting;
  job_.can_send_changes = false;
  EXPECT_EQ(advice(), "");
}

TEST_F(WaitingAdvice, DoesNotBlameTheNetworkForOtherWaits) {
  set_busy({0.2, 0.25});
  job_.processor_load = 0.9;
  EXPECT_EQ(advice(), "") << "shared cores";
  job_ = {.can_send_changes = true};
  EXPECT_EQ(advice(), "") << "loopback";
  job_.has_network = true;
  state_.run->epoch = 10'000;
  EXPECT_EQ(advice(), "") << "small transfers";
  state_.run->epoch = 10;
  state_.changes[RosterChange::kLost] = 1;
  EXPECT_EQ(advice(), "") << "a failure";
}

TEST_F(WaitingAdvice, IsSilentForHealthyAndShortJobs) {
  for (const auto& fractions : std::vector<std::vector<double>>{{0.9, 0.8, 0.85}, {0.4, 0.6}, {0.1}, {}}) {
    set_busy(fractions);
    EXPECT_EQ(advice(), "");
  }
  set_busy({0.3, 0.95}, 1.0);
  EXPECT_EQ(advice(), "");
}

}  // namespace
}  // namespace concerto
