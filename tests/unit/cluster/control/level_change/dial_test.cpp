// The words and bytes of a change, what it does to clocks, and the coordinator's part. Many ranks are in tests/sim.
#include "cluster/control/level_change/dial.hpp"

#include <cstddef>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cluster/control/level_change/dial_history.hpp"
#include "cluster/control/level_change/dial_protocol.hpp"

namespace concerto {
namespace {

DialSetting both_tables_at(Level level) {
  return {{TableLevel{level, 2}, TableLevel{level, 2}}};
}

TEST(Dial, SaysASettingInWords) {
  DialSetting setting = both_tables_at(Level::kBounded);
  EXPECT_EQ(describe(setting), "bounded (max_lag 2)");
  setting.levels[static_cast<std::size_t>(Side::kItems)].level = Level::kEventual;
  EXPECT_EQ(describe(setting), "items eventual, users bounded (max_lag 2)");
  setting.levels[0].level = Level::kStrong;
  EXPECT_EQ(describe(setting), "strong");
}

TEST(Dial, ParsesJustWhatItWrites) {
  const std::string bytes =
      encode_dial_change({{both_tables_at(Level::kBounded), DialCause::kAuto, "why", "r1"}, 9, 1.5, 2.25});
  EXPECT_EQ(encode_dial_change(parse_dial_change(bytes).value_or(DialChange{})), bytes);
  EXPECT_FALSE(parse_dial_change(bytes + ' '));
  for (std::size_t size = 0; size < bytes.size(); ++size) EXPECT_FALSE(parse_dial_change(bytes.substr(0, size)));
  const DialMessage message{DialMessage::Kind::kHeld, 3, 4, 5};
  EXPECT_EQ(parse_dial_message(encode_dial_message(message)), message);

  std::mt19937 random(1);
  for (int i = 0; i < 2000; ++i) {
    std::string other = bytes;
    other[random() % other.size()] = static_cast<char>(random());
    const auto change = parse_dial_change(other);
    EXPECT_TRUE(!change || encode_dial_change(*change) == other);
    std::vector<std::byte> noise(random() % 16);
    for (std::byte& byte : noise) byte = static_cast<std::byte>(random() % 5);
    const auto parsed = parse_dial_message(noise);
    EXPECT_TRUE(!parsed || encode_dial_message(*parsed) == noise);
  }
}

TEST(DialHistory, SkipsOnlyWithinPeriodsThatEndWithASkip) {
  DialHistory history(both_tables_at(Level::kEventual));
  history.append(100, both_tables_at(Level::kStrong), 20.0);
  history.append(103, both_tables_at(Level::kEventual), 0.0);
  history.append(200, both_tables_at(Level::kBounded), 30.0);
  std::vector<SweepClock> sweeps{10};
  while (sweeps.back() < 200) sweeps.push_back(history.next(sweeps.back()));
  EXPECT_THAT(sweeps, testing::ElementsAre(10, 99, 100, 101, 102, 103, 199, 200));
  EXPECT_EQ(history.skips_after(10), 190U - 7U);
  EXPECT_EQ(history.last().skipped, 50.0);
}

/// Rank 0 of a run of 100 epochs. It owns five blocks of each table; rank 1, if there is one, has as many and is
/// silent.
struct DialedRank {
  DialedRank(Level level, Rank ranks, bool has_hot_block = false) : node(make_node(level, ranks, has_hot_block)) {
    Membership record{1, std::vector<Incarnation>(ranks, 1), {}};
    for (BlockId b = 0; b < 10 * ranks; ++b) record.places.push_back({b % ranks, kNoRank, 1});
    for (Rank r = 0; r < ranks; ++r) roster.members.push_back({r, 1, false});
    node.membership(record, of_node);
    protocol.follow(roster, at(0));
  }

  static AsynchronousNode make_node(Level level, Rank ranks, bool has_hot_block) {
    std::vector<ReplicatedBlock> all(std::size_t{5} * ranks, {Side::kItems, 10});
    all.resize(2 * all.size(), {Side::kUsers, 10});
    all[3].is_hot = has_hot_block;
    AsynchronousOptions given;
    given.replicator.ranks = ranks;
    given.epochs = 100;
    given.levels = both_tables_at(level).levels;
    given.steps = {1, 2};
    given.weights.assign(all.size(), 1);
    return {given, all};
  }

  DialContext at(double seconds) { return {node, of_node, out, seconds}; }
  void wish(Level level) { protocol.wish({both_tables_at(level), DialCause::kOperator, ""}, at(0)); }
  void answer() {
    DialMessage message = out.sends.back().message;
    message.kind = DialMessage::Kind::kHeld;
    protocol.received(1, message, at(0));
  }
  DialChange record_proposal() {
    ++roster.epoch;
    roster.change = RosterChange::kDialed;
    roster.order = out.proposal ? encode_dial_change(out.proposal->change) : "";
    return protocol.follow(roster, at(0)).value_or(DialChange{});
  }
  /// Finishes steps until one of that sweep is under way, or none.
  std::vector<BlockStep> work_until(SweepClock sweep) {
    std::vector<BlockStep> steps;
    while (of_node.step && of_node.step->clock < sweep) {
      steps.push_back(*of_node.step);
      of_node.clear();
      node.step_finished(of_node);
    }
    return steps;
  }

  AsynchronousNode node;
  AsynchronousEffects of_node;
  DialProtocol protocol{0};
  DialEffects out;
  Roster roster;
};

TEST(DialedNode, TakesHotBlocksFirstAndCutsHalfSweepsAsTheSettingSays) {
  DialedRank rank(Level::kStrong, 1, true);
  rank.wish(Level::kEventual);
  EXPECT_EQ(rank.record_proposal().sweep, 2U);
  const auto steps = rank.work_until(2);
  ASSERT_EQ(steps.size(), 4U);
  EXPECT_THAT(steps[0].blocks, testing::ElementsAre(3));
  EXPECT_FALSE(steps[1].ends_half_sweep);
  EXPECT_TRUE(steps[2].ends_half_sweep && !steps[2].ends_sweep);
  EXPECT_TRUE(steps[3].ends_sweep);
  EXPECT_EQ(rank.work_until(3).size(), 10U) << "16 steps are wished for, and there are 5 blocks a table";
}

TEST(DialProtocol, SkippedSweepsAreNoEpochs) {
  DialedRank rank(Level::kEventual, 2);
  rank.work_until(41);
  EXPECT_EQ(rank.node.progress(), 20.0);
  rank.wish(Level::kStrong);
  rank.answer();
  const DialChange change = rank.record_proposal();
  EXPECT_EQ(change.sweep, 42U);
  EXPECT_EQ(change.skipped, 20.0);
  EXPECT_EQ(change.counted_sweep(), 22);
  EXPECT_EQ(rank.node.progress(), 20.0);
  EXPECT_EQ(rank.node.epoch_of(42), 22U);
  EXPECT_EQ(rank.node.last_sweep(), 120U);
  EXPECT_FALSE(rank.protocol.has_wish());
}

TEST(DialProtocol, ASilentMemberHoldsNobodyUpForLong) {
  DialedRank rank(Level::kEventual, 2);
  rank.wish(Level::kBounded);
  rank.work_until(10);
  EXPECT_TRUE(rank.node.is_held_up());
  rank.protocol.poll(rank.at(1.5));
  EXPECT_TRUE(rank.node.is_working());
  rank.answer();
  EXPECT_FALSE(rank.out.proposal) << "that hold was released";
  rank.answer();
  EXPECT_TRUE(rank.out.proposal);
}

TEST(DialProtocol, RefusesAWishInTheLastSweep) {
  DialedRank rank(Level::kStrong, 1);
  rank.work_until(100);
  rank.wish(Level::kEventual);
  ASSERT_EQ(rank.out.refusals.size(), 1U);
  EXPECT_TRUE(rank.out.refusals[0].is_too_late);
  EXPECT_FALSE(rank.out.proposal || rank.node.is_holding());
}

}  // namespace
}  // namespace concerto
