// The state machine of synchronous training: the rounds of a sweep, what may overlap, and whole jobs in drawn orders.
#include "cluster/sync/node.hpp"

#include <string>

#include <gmock/gmock.h>

#include "support/sweep_cluster.hpp"

namespace concerto {
namespace {

/// The facts, the result, its sums and the last barrier.
constexpr std::size_t kExchangesAroundEpochs = 4;

/// Runs a job, which throws unless it equals a serial run. Each epoch also exchanges its sums.
void expect_exchanges(const test::SweepPlot& plot, std::size_t rounds_of_epoch) {
  SCOPED_TRACE("seed " + std::to_string(plot.seed));
  EXPECT_EQ(test::SweepCluster(plot).run(),
            plot.workers == 1 ? 0 : plot.epochs * (rounds_of_epoch + 1) + kExchangesAroundEpochs);
}

TEST(Node, EveryWorkerFollowsTheSerialScheduleAndFinishes) {
  for (std::uint32_t seed = 0; seed < 200; ++seed) {
    const SweepOutline sweep{.row_rounds = 1 + seed % 5};
    expect_exchanges({1 + seed % 6, 1 + seed % 3, {sweep, sweep}, seed % 7 == 0, 0, seed},
                     std::size_t{2} * sweep.row_rounds);
  }
}

TEST(Node, ARotationEqualsItsSerialExecutionAndFinishes) {
  for (std::uint32_t seed = 0; seed < 300; ++seed) {
    const test::SweepPlot plot{
        .workers = 1 + seed % 7, .epochs = 1 + seed % 4, .parts_per_worker = 1 + seed % 3, .seed = seed};
    expect_exchanges(plot, std::size_t{plot.workers} * plot.parts_per_worker);
  }
}

TEST(Node, TilesFollowTheSerialScheduleAndRowsWithoutMirrorsTakeNoExchange) {
  for (std::uint32_t seed = 0; seed < 300; ++seed) {
    const SweepOutline users{.has_totals = true, .row_rounds = 1 + seed % 5, .sends_rows = false};
    const SweepOutline items{.has_totals = true, .has_samples = true, .tiles = 1 + seed % 7, .passes = 1 + seed % 3};
    expect_exchanges({1 + seed % 4, 2, {users, items}, false, 0, seed}, 4 + 2 * items.tiles * items.passes);
  }
}

/// A node in its first sweep. Each event returns the effects that follow: S for a step, X for an exchange and I for an
/// installation, each with its round, B for the beginning of a sweep, and M for the measurement.
class NodeInSweep {
 public:
  explicit NodeInSweep(const NodeOptions& options) : node_(options, 1) {
    node_.start();
    node_.facts_exchanged();
    (void)node_.take_effects();
  }

  std::string begun(std::vector<SweepRound> rounds) {
    node_.sweep_begun(std::move(rounds));
    return effects();
  }
  std::string finished(std::uint32_t round) {
    node_.step_finished({1, Side::kItems, round});
    return effects();
  }
  std::string exchanged(std::uint32_t round) { return after(&Node::rows_exchanged, round); }
  std::string installed(std::uint32_t round) { return after(&Node::rows_installed, round); }
  [[nodiscard]] const Node& node() const { return node_; }

 private:
  std::string after(void (Node::*event)(const StepId&), std::uint32_t round) {
    (node_.*event)({1, Side::kItems, round});
    return effects();
  }
  std::string effects() {
    std::string words;
    for (const Effect& effect : node_.take_effects()) {
      if (const auto* e = std::get_if<RunStep>(&effect)) words += "S" + std::to_string(e->step.round);
      if (const auto* e = std::get_if<ExchangeRows>(&effect)) words += "X" + std::to_string(e->step.round);
      if (const auto* e = std::get_if<InstallRows>(&effect)) words += "I" + std::to_string(e->step.round);
      if (std::holds_alternative<BeginSweep>(effect)) words += "B";
      if (std::holds_alternative<MeasureEpoch>(effect)) words += "M";
    }
    return words;
  }

  Node node_;
};

TEST(Node, RowsWaitForTheTotalsAndThenTravelWhileTheNextAreSolved) {
  NodeInSweep sweep({.ranks = 2});
  EXPECT_EQ(sweep.begun(plan_rounds({.has_totals = true, .row_rounds = 4})), "S0");
  EXPECT_EQ(sweep.finished(0), "X0");
  EXPECT_FALSE(sweep.node().heartbeat().owes);
  EXPECT_EQ(sweep.exchanged(0), "I0S1S2");
  EXPECT_TRUE(sweep.node().heartbeat().owes);
  EXPECT_EQ(sweep.installed(0), "");
  EXPECT_EQ(sweep.finished(1), "X1S3");
  EXPECT_EQ(sweep.finished(2), "X2") << "all three buffers are in use";
  EXPECT_EQ(sweep.node().place(), "epoch 1, items, round 3");
  EXPECT_EQ(sweep.exchanged(2), "") << "rounds are installed in their order";
  EXPECT_EQ(sweep.exchanged(1), "I1I2S4");
}

TEST(Node, TheSumsOfATileTravelWhileTheNextTileIsSummed) {
  NodeInSweep sweep({.ranks = 2});
  // Round 0 has the narrow rows, rounds 1 and 2 the sums of the two tiles, and rounds 3 and 4 their results.
  EXPECT_EQ(sweep.begun(plan_rounds({.sends_rows = false, .tiles = 2})), "S0S1");
  EXPECT_EQ(sweep.finished(0), "I0S2");
  EXPECT_EQ(sweep.finished(1), "X1");
  EXPECT_EQ(sweep.finished(2), "X2");
  EXPECT_EQ(sweep.exchanged(1), "I1S3");
  EXPECT_EQ(sweep.finished(3), "X3");
  EXPECT_EQ(sweep.exchanged(2), "I2S4");
  EXPECT_EQ(sweep.finished(4), "X4");
  EXPECT_EQ(sweep.exchanged(3), "I3");
  EXPECT_EQ(sweep.exchanged(4), "I4");
  for (const std::uint32_t round : {0U, 1U, 2U, 3U}) EXPECT_EQ(sweep.installed(round), "");
  EXPECT_EQ(sweep.installed(4), "B");
}

TEST(Node, APartTravelsWhileTheNextIsTrained) {
  NodeInSweep sweep({.ranks = 3, .has_two_sweeps = false});
  EXPECT_EQ(sweep.begun(plan_rounds(Rotation{3, 2, 1})), "S0S1") << "both parts of the first stratum are here";
  EXPECT_EQ(sweep.finished(0), "X0") << "the part of round 2 is not here";
  EXPECT_EQ(sweep.exchanged(0), "I0S2");
  EXPECT_EQ(sweep.finished(1), "X1");
  EXPECT_EQ(sweep.node().place(), "epoch 1, round 2");
}

TEST(Node, ASoleWorkerExchangesNothing) {
  NodeInSweep sweep({.has_two_sweeps = false});
  EXPECT_EQ(sweep.begun(plan_rounds(Rotation{1, 2, 1})), "S0S1");
  EXPECT_EQ(sweep.finished(0), "I0");
  EXPECT_EQ(sweep.finished(1), "I1");
  EXPECT_EQ(sweep.installed(0), "");
  EXPECT_EQ(sweep.installed(1), "M");
}

TEST(Heartbeat, TextRoundTripsAndNonsenseIsNothing) {
  const Heartbeat beat{3, 7, 123456789012345, 42, true};
  EXPECT_EQ(parse_heartbeat(to_text(beat)), beat);
  for (const char* text :
       {"", "1 2 3 4", "1 2 3 4 2", "1 2 3 4 1 ", "a 2 3 4 1", "1  2 3 4 1", "-1 2 3 4 1", "1 99999999999 3 4 1"}) {
    EXPECT_FALSE(parse_heartbeat(text)) << text;
  }
}

}  // namespace
}  // namespace concerto
