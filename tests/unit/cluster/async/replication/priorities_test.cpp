// Who gets which block first: hot blocks, the next writer of a turn, and strong's order on a link.
#include <cstdint>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "cluster/async/replication/replicator.hpp"

namespace concerto {
namespace {

/// Rank 0, which owns all blocks and is connected with all others.
struct SoleOwner {
  using Puts = std::vector<std::pair<Rank, BlockId>>;

  SoleOwner(Rank ranks, const std::vector<ReplicatedBlock>& blocks, std::uint64_t window)
      : replicator({.ranks = ranks,
                    .window_bytes = window,
                    .founders = std::vector<Incarnation>(ranks, 1),
                    .has_turns = true,
                    .has_ordered_links = true},
                   blocks) {
    replicator.membership({1, std::vector<Incarnation>(ranks, 1), std::vector<BlockPlace>(blocks.size(), {0, 1})}, out);
    for (Rank r = 1; r < ranks; ++r) replicator.connected(r, 1, out);
  }

  /// Since the last call.
  Puts puts() {
    Puts sent;
    for (const ReplicaEffect& effect : std::exchange(out, {}).list) {
      if (effect.message.kind == ReplicaMessageKind::kPut) sent.emplace_back(effect.peer, effect.block);
    }
    return sent;
  }
  void answer(BlockId block, const Version& held) {
    ReplicaMessage status;
    status.answers_put = true;
    status.block = block;
    status.version = held;
    EXPECT_TRUE(replicator.received(1, status, {}, out));
  }

  Replicator replicator;
  ReplicaEffects out;
};

TEST(HotBlocks, GoFirstButLeaveHalfOfTheLinkToTheOthers) {
  std::vector<ReplicatedBlock> blocks(5, {Side::kItems, 100});
  blocks[4].is_hot = true;
  SoleOwner owner(2, blocks, 100);
  for (BlockId b = 0; b < 5; ++b) owner.replicator.published(b, 1, Level::kEventual, owner.out);
  std::vector<BlockId> order;
  for (SweepClock clock = 2; order.size() < 7; ++clock) {
    order.push_back(owner.puts().at(0).second);
    const Version sent = owner.replicator.version(order.back());
    owner.replicator.published(4, clock, Level::kEventual, owner.out);
    owner.answer(order.back(), sent);
  }
  EXPECT_EQ(order, (std::vector<BlockId>{0, 4, 1, 4, 2, 4, 3}));
}

TEST(HotBlocks, KeepTheirOwnLagAtEveryLevel) {
  std::vector<ReplicatedBlock> blocks(2, {Side::kItems, 100});
  blocks[1].max_lag = 1;
  const SoleOwner owner(2, blocks, 100);
  for (const Level level : {Level::kBounded, Level::kEventual}) {
    EXPECT_TRUE(owner.replicator.may_read(1, 1, {level, 5}));
    EXPECT_TRUE(owner.replicator.may_read(0, 2, {level, 5}));
    EXPECT_FALSE(owner.replicator.may_read(1, 2, {level, 5}));
  }
}

TEST(Turns, AVersionGoesToTheNextWriterAndToTheOthersWhenItRests) {
  SoleOwner owner(3, std::vector<ReplicatedBlock>(3, {Side::kItems, 100, true}), 1'000);
  EXPECT_FALSE(owner.replicator.has_turn(1));
  ASSERT_TRUE(owner.replicator.has_turn(0));
  owner.replicator.reads_in_turn(0);
  owner.replicator.wrote(0, 1, owner.out);
  EXPECT_FALSE(owner.replicator.has_turn(0));
  owner.replicator.compare_digests(0, owner.out);
  EXPECT_EQ(owner.puts(), (SoleOwner::Puts{{2, 0}}));
  owner.replicator.compare_digests(0, owner.out);
  EXPECT_EQ(owner.puts(), (SoleOwner::Puts{{1, 0}}));
}

TEST(OrderedLinks, StrongReadsAnOwnBlockOnceItIsSent) {
  SoleOwner owner(2, std::vector<ReplicatedBlock>(2, {Side::kItems, 100}), 100);
  for (BlockId b = 0; b < 2; ++b) owner.replicator.published(b, 1, Level::kStrong, owner.out);
  EXPECT_TRUE(owner.replicator.may_read(0, 1, {Level::kStrong, 0}));
  EXPECT_FALSE(owner.replicator.may_read(1, 1, {Level::kStrong, 0}));
  owner.answer(0, {1, 1});
  EXPECT_TRUE(owner.replicator.may_read(1, 1, {Level::kStrong, 0}));
}

TEST(OrderedLinks, WhatWasLostIsSentAgainBeforeWhatWasComputedFromIt) {
  SoleOwner owner(2, {{Side::kItems, 100}, {Side::kUsers, 100}}, 1'000);
  owner.replicator.published(1, 1, Level::kStrong, owner.out);
  owner.replicator.disconnected(1);
  owner.replicator.published(0, 2, Level::kStrong, owner.out);
  owner.out.clear();
  owner.replicator.connected(1, 1, owner.out);
  EXPECT_EQ(owner.puts(), (SoleOwner::Puts{{1, 1}, {1, 0}}));
}

}  // namespace
}  // namespace concerto
