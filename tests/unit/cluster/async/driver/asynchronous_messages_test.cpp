// What travels beside the blocks comes as it was sent, and other bytes are refused.
#include "cluster/async/driver/asynchronous_messages.hpp"

#include <gtest/gtest.h>

#include "cluster/metrics/asynchronous_epochs.hpp"

namespace concerto {
namespace {

TEST(RunMessageBytes, WhateverIsTakenIsWrittenAlike) {
  const auto good = encode_run_message({true, 7, RunPhase::kSettling, RunPhase::kDraining, false, true, false});
  const RunMessage back = parse_run_message(good).value_or(RunMessage{});
  EXPECT_TRUE(back.is_directive && back.is_backed_up && !back.asks_for_end && !back.has_caught_up);
  EXPECT_EQ(back.record, 7U);
  int taken = 0;
  for (std::size_t at = 0; at < good.size(); ++at) {
    EXPECT_FALSE(parse_run_message(std::span(good).first(at)));
    for (int value = 0; value < 256; ++value) {
      auto bytes = good;
      bytes[at] = static_cast<std::byte>(value);
      const auto parsed = parse_run_message(bytes);
      if (!parsed) continue;
      ++taken;
      EXPECT_EQ(encode_run_message(*parsed), bytes);
    }
  }
  EXPECT_EQ(taken, 16 + 4 + 4 + (8 + 20) * 256) << "flags, two phases, the record, the position";
}

TEST(RecoveryTally, CountsEachBlockOnceHoweverOftenAndLateItIsTold) {
  RecoveryTally lost;
  lost.add(1, 1, {2, 0});
  const auto early = lost.encode();
  lost.add(1, 1, {1, 4});
  RecoveryTally next;
  next.add(1, 2, {0, 1});
  for (const auto& bytes : {lost.encode(), early, lost.encode(), next.encode()}) EXPECT_TRUE(next.merge(bytes));
  for (std::size_t cut = 1; cut < early.size(); ++cut) EXPECT_FALSE(next.merge(std::span(early).first(cut)));
  EXPECT_EQ(next.sum().restored, 3U);
  EXPECT_EQ(next.sum().recomputed, 5U);
}

TEST(EpochHistory, ANewcomerTakesWhatItLacksAndKeepsItsOwn) {
  EpochHistory founder;
  for (std::uint32_t epoch = 1; epoch <= 100; ++epoch) founder.add(epoch, 0.5);
  EpochHistory newcomer;
  EXPECT_EQ(newcomer.add(90, 2.0).epoch, 90U);
  EXPECT_FALSE(newcomer.merge({}));
  ASSERT_TRUE(newcomer.merge(founder.encode(1U << 20U)));
  ASSERT_EQ(newcomer.records().size(), 100U);
  for (const EpochRecord& record : newcomer.records()) EXPECT_EQ(record.seconds, record.epoch == 90 ? 2.0 : 0.5);
  EXPECT_LE(founder.encode(500).size(), 500U);
}

}  // namespace
}  // namespace concerto
