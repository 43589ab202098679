// Ledgers, permits and messages of the sentinel. Clusters of sentinels under faults are in tests/sim.
#include "cluster/control/sentinel/sentinel.hpp"

#include <cmath>
#include <cstddef>
#include <cstdint>
#include <variant>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

constexpr DriftLimits kTenthForTwoSeconds{0.1, 2.0};

TEST(DriftLedger, SmallMovesAddUp) {
  DriftLedger ledger;
  for (std::uint64_t v = 1; v <= 4; ++v) ledger.moved({1, v}, 0.4, 10.0, static_cast<double>(v));
  const CopyDrift copy = ledger.of_copy({1, 0}, kTenthForTwoSeconds, 4.5);
  EXPECT_DOUBLE_EQ(copy.drift, 0.16);
  EXPECT_DOUBLE_EQ(copy.lasting, 0.08);
  EXPECT_EQ(copy.far_seconds, 1.5);
  EXPECT_EQ(copy.late_seconds, 3.5);
  EXPECT_EQ(ledger.of_copy({1, 2}, kTenthForTwoSeconds, 4.5).far_seconds, 0.0);
  ledger.forget_up_to({1, 2});
  EXPECT_FALSE(ledger.of_copy({1, 1}, kTenthForTwoSeconds, 4.5).is_known);
  EXPECT_TRUE(ledger.of_copy({1, 2}, kTenthForTwoSeconds, 4.5).is_known);
}

TEST(DriftLedger, WhatIsNoNumberIsFarAndZerosThatStayAreNot) {
  DriftLedger ledger;
  ledger.moved({1, 1}, 0.0, 0.0, 1.0);
  ledger.moved({1, 2}, std::nan(""), 1.0, 2.0);
  const CopyDrift copy = ledger.of_copy({1, 0}, kTenthForTwoSeconds, 5.0);
  EXPECT_EQ(copy.far_seconds, 3.0);
  EXPECT_TRUE(std::isfinite(copy.drift));
}

TEST(DriftLedger, ASilentHolderCostsBoundedMemoryAndNoBoundFalls) {
  DriftLedger ledger;
  for (std::uint64_t v = 1; v <= 1000; ++v) ledger.moved({1, v}, 1.0, 64.0, static_cast<double>(v));
  EXPECT_EQ(ledger.moves(), DriftLedger::kMostMoves);
  for (std::uint64_t held = 0; held < 990; ++held) {
    const CopyDrift copy = ledger.of_copy({1, held}, kTenthForTwoSeconds, 1000.0);
    const auto missed = static_cast<double>(1000 - held);
    ASSERT_GE(copy.drift, missed / 64.0);
    ASSERT_GE(copy.far_seconds, missed - 7.0);
    ASSERT_LE(copy.far_seconds, missed + 40.0);
  }
}

/// Rank 1 of a run whose only block is rank 0's. It has asked at second 10.
class SentinelReader : public testing::Test {
 protected:
  SentinelReader() {
    node.membership(record, ignored);
    sentinel.membership(record);
    sentinel.poll(node, 10.0, said);
  }
  static AsynchronousOptions of_rank_one() {
    AsynchronousOptions options;
    options.replicator.self = 1;
    options.replicator.ranks = 3;
    options.weights = {1};
    return options;
  }
  void hear(const SentinelMessage& message, double now) {
    sentinel.received(0, message, now);
    sentinel.poll(node, now, said);
  }

  std::vector<ReplicatedBlock> one_block{{Side::kItems, 10, false, true}};
  Membership record{1, {1, 1, 0}, {{0, 1, 1}}};
  AsynchronousNode node{of_rank_one(), one_block};
  Sentinel sentinel{{1, kTenthForTwoSeconds}, one_block, 3};
  AsynchronousEffects ignored;
  SentinelEffects said;
};

TEST_F(SentinelReader, APermitRunsFromTheQuestionLessTheTimeThatCopiesWereFar) {
  ASSERT_EQ(said.sends.size(), 1U);
  EXPECT_EQ(std::get<PermitQuestion>(said.sends[0].message.body).asked_at, 10.0);
  EXPECT_FALSE(sentinel.allows_steps(10.0));
  hear({1, PermitAnswer{10.0, 0.0, 0.5}}, 11.0);
  EXPECT_TRUE(sentinel.allows_steps(11.3));
  EXPECT_FALSE(sentinel.allows_steps(11.5));
}

TEST_F(SentinelReader, AnAnswerUnderAFormerRecordCountsForNothing) {
  record.epoch = 2;
  sentinel.membership(record);
  hear({1, PermitAnswer{10.0}}, 10.1);
  EXPECT_FALSE(sentinel.allows_steps(10.1));
}

TEST_F(SentinelReader, AnOwnerThatHasBeenFencedVouchesForNothing) {
  ReplicaMessage fence;
  fence.kind = ReplicaMessageKind::kFence;
  fence.term = 2;
  node.connected(2, 1, ignored);
  ASSERT_TRUE(node.received(2, fence, {}, ignored));
  hear({1, PermitAnswer{10.0}}, 10.1);
  EXPECT_FALSE(sentinel.allows_steps(10.1));
}

TEST_F(SentinelReader, NoPermitOutlivesTurnsThatARecordCutsShort) {
  hear({1, PermitAnswer{10.0}}, 10.1);
  hear({1, SyncDirective{3, SyncStage::kTurn, 0, {{AlarmCause::kRoundTrip}}}}, 10.2);
  record.epoch = 2;
  sentinel.membership(record);
  EXPECT_FALSE(sentinel.allows_steps(10.3));
  hear({2, PermitAnswer{10.3}}, 10.4);
  EXPECT_TRUE(sentinel.allows_steps(10.4));
}

TEST(SentinelMessage, WhatIsParsedIsEncodedAsItCame) {
  const DriftAlarm alarm{AlarmCause::kLoss, 2, 0.25};
  const std::vector<SentinelMessage> messages{{1, PermitQuestion{1.5}},
                                              {2, PermitAnswer{1.5, 0.1, 0.2}},
                                              {3, SyncDirective{4, SyncStage::kTurn, 1, {alarm, 2.0, 0.5, 7}}},
                                              {4, SyncReport{5, alarm}},
                                              {5, SampledCopies{6, 0.5, {1.0F, 2.0F}}}};
  Random random(1, 0);
  for (const SentinelMessage& message : messages) {
    const std::vector<std::byte> sound = encode_sentinel_message(message);
    ASSERT_TRUE(parse_sentinel_message(sound));
    EXPECT_FALSE(parse_sentinel_message(std::span(sound).first(sound.size() - 1)));
    for (int trial = 0; trial < 500; ++trial) {
      std::vector<std::byte> bytes = sound;
      bytes[random.below(bytes.size())] = static_cast<std::byte>(random.below(256));
      if (trial % 3 == 0) bytes.resize(random.below(2 * bytes.size()));
      const auto parsed = parse_sentinel_message(bytes);
      ASSERT_TRUE(!parsed || encode_sentinel_message(*parsed) == bytes);
    }
  }
  EXPECT_FALSE(parse_sentinel_message(encode_sentinel_message({1, PermitQuestion{std::nan("")}})));
  EXPECT_FALSE(parse_sentinel_message(encode_sentinel_message({1, SyncDirective{1, SyncStage{4}}})));
}

}  // namespace
}  // namespace concerto
