// Which steps one node begins together, and when it learns that an iteration is the last. The test plays its only peer.
#include "cluster/relaxed/deadlines.hpp"

#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include <gtest/gtest.h>

#include "cluster/sync/node.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kRowRounds = 16;

class OneSweep {
 public:
  /// Begins the first sweep of a job, and ends the step of its totals.
  explicit OneSweep(const DeadlineOptions& deadlines) : node_({.ranks = 2, .epochs = 10, .deadlines = deadlines}, 1) {
    std::vector<SweepRound> rounds = plan_rounds({.row_rounds = kRowRounds, .is_relaxed = true});
    for (SweepRound& round : rounds) round.work = round.kind == RoundKind::kRows ? 1.0 : 0.0;
    node_.start();
    node_.facts_exchanged();
    node_.sweep_begun(std::move(rounds));
    (void)next_steps();
  }

  void peer_finishes(std::uint32_t round, bool is_closing = false) {
    node_.deadlines()->receive(1, {{.is_closing = is_closing}, Piece{.at = {0, round}}});
  }
  void set_time(double seconds) { node_.deadlines()->time_passed(seconds); }

  /// Ends the steps that are under way. Returns a letter for each that begins: "r" runs, "s" is skipped, and "L" runs
  /// in the last iteration.
  std::string next_steps() {
    for (const StepId& step : std::exchange(under_way_, {})) node_.step_finished(step);
    std::string letters;
    for (const Effect& effect : node_.take_effects()) {
      const auto* const run = std::get_if<RunStep>(&effect);
      if (run == nullptr) continue;
      under_way_.push_back(run->step);
      const StepOrder& order = run->order.value();
      letters += order.skips ? 's' : (order.is_last ? 'L' : 'r');
    }
    return letters;
  }

 private:
  Node node_;
  std::vector<StepId> under_way_;
};

TEST(Deadlines, ShortStepsBeginTogetherUpToAQuarterOfTheSweep) {
  for (const auto& [batch_work, steps] : {std::pair(0.0, "r"), std::pair(2.0, "rr"), std::pair(100.0, "rrrr")}) {
    OneSweep sweep({.batch_work = batch_work});
    sweep.peer_finishes(0);
    EXPECT_EQ(sweep.next_steps(), steps);
    EXPECT_EQ(sweep.next_steps(), steps);
  }
}

TEST(Deadlines, AWorkerThatFallsBehindBeginsSingleStepsAndSkipsTheRestAtOnce) {
  OneSweep sweep({.batch_work = 100.0});
  sweep.peer_finishes(0);
  EXPECT_EQ(sweep.next_steps(), "rrrr");
  sweep.set_time(0.1);
  sweep.peer_finishes(12);
  EXPECT_EQ(sweep.next_steps(), "r");
  sweep.peer_finishes(kRowRounds);
  sweep.set_time(0.2);
  EXPECT_EQ(sweep.next_steps(), std::string(kRowRounds - 5, 's'));
}

TEST(Deadlines, AWorkerLearnsFromTheTotalsThatTheIterationIsTheLast) {
  OneSweep sweep({});
  sweep.peer_finishes(0, true);
  EXPECT_EQ(sweep.next_steps(), "L");
}

TEST(Deadlines, AnIterationDoesNotBecomeTheLastOnceRowsAreSolved) {
  OneSweep sweep({});
  sweep.peer_finishes(0);
  EXPECT_EQ(sweep.next_steps(), "r");
  sweep.peer_finishes(1, true);
  EXPECT_EQ(sweep.next_steps(), "r");
}

}  // namespace
}  // namespace concerto
