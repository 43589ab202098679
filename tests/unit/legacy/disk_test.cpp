// What a replicator promises where a rank has a disk. What holds under crashes is the simulation's to show (tests/sim).
#include <algorithm>

#include <gtest/gtest.h>

#include "cluster/async/replication/replicator.hpp"
#include "support/replicator_group.hpp"

namespace concerto {
namespace {

using test::ReplicatorGroup;

std::vector<ReplicatedBlock> blocks_of(std::uint32_t count, bool has_many_writers) {
  return std::vector<ReplicatedBlock>(count, {Side::kItems, 100, has_many_writers, true});
}

void write(ReplicatorGroup& group, Rank rank, SweepClock clock) {
  group.act(rank, [&](Replicator& m, ReplicaEffects& out) { m.wrote(0, clock, out); });
  group.deliver_all();
}

void publish(ReplicatorGroup& group, BlockId block, SweepClock clock, Level level) {
  group.act(group.at(0).owner(block),
            [&](Replicator& m, ReplicaEffects& out) { m.published(block, clock, level, out); });
  group.deliver_all();
}

TEST(ReplicatorDisk, ADeltaIsStableWhenTheSuccessorAndTheDiskHaveIt) {
  const auto blocks = blocks_of(1, true);
  ReplicatorGroup group(2, blocks, 1'000, true);
  const Rank owner = group.at(0).owner(0);
  const Rank writer = 1 - owner;
  write(group, writer, 1);
  EXPECT_EQ(group.at(writer).version(0), (Version{1, 1})) << "the successor has it";
  EXPECT_FALSE(group.at(writer).is_drained());
  ASSERT_EQ(group.stores().size(), 1U);
  EXPECT_EQ(group.stores()[0].version, (Version{1, 1}));
  group.finish_stores();
  group.deliver_all();
  EXPECT_TRUE(group.at(writer).is_drained());
  EXPECT_TRUE(group.at(owner).is_settled());
}

TEST(ReplicatorDisk, WhatAStoreWroteCountsNotWhatThereIsByThen) {
  const auto blocks = blocks_of(1, true);
  ReplicatorGroup group(2, blocks, 1'000, true);
  const Rank owner = group.at(0).owner(0);
  const Rank writer = 1 - owner;
  for (SweepClock c = 1; c <= 5; ++c) write(group, owner, c);
  write(group, writer, 1);
  ASSERT_EQ(group.stores().size(), 1U) << "one store of a block at a time";
  group.finish_stores();  // of version 1.1
  group.deliver_all();
  EXPECT_FALSE(group.at(writer).is_drained());
  ASSERT_EQ(group.stores().size(), 1U);
  EXPECT_EQ(group.stores()[0].version, (Version{1, 6})) << "the newest takes the place of those between";
  group.finish_stores();
  group.deliver_all();
  EXPECT_TRUE(group.at(writer).is_drained());
}

TEST(ReplicatorDisk, UnderStrongOthersGetAVersionOnceItIsStored) {
  const auto blocks = blocks_of(1, false);
  ReplicatorGroup group(2, blocks, 1'000, true);
  const Rank other = 1 - group.at(0).owner(0);
  publish(group, 0, 1, Level::kStrong);
  EXPECT_EQ(group.at(other).version(0), (Version{1, 0}));
  group.finish_stores();
  group.deliver_all();
  EXPECT_EQ(group.at(other).version(0), (Version{1, 1}));
  publish(group, 0, 2, Level::kEventual);
  EXPECT_EQ(group.at(other).version(0), (Version{1, 2})) << "else at once";
}

TEST(ReplicatorDisk, ASlowDiskCostsNoMoreThanOneWindow) {
  const auto blocks = blocks_of(64, false);
  ReplicatorGroup group(2, blocks, 300, true);
  std::uint64_t stores = 0;
  for (BlockId b = 0; b < 64; ++b) {
    publish(group, b, 1, Level::kEventual);
    for (Rank r = 0; r < 2; ++r) EXPECT_LE(group.at(r).in_flight_bytes(r), 300U);
  }
  for (; !group.stores().empty(); group.finish_stores()) stores += group.stores().size();
  EXPECT_EQ(stores, 64U);
  for (Rank r = 0; r < 2; ++r) EXPECT_EQ(group.at(r).in_flight_bytes(r), 0U);
}

TEST(ReplicatorDisk, WithABrokenDiskTheSuccessorIsEnough) {
  const auto blocks = blocks_of(1, true);
  ReplicatorGroup group(2, blocks, 1'000, true);
  const Rank owner = group.at(0).owner(0);
  write(group, 1 - owner, 1);
  EXPECT_FALSE(group.at(1 - owner).is_drained());
  group.act(owner, [](Replicator& m, ReplicaEffects& out) { m.disk_failed(out); });
  group.deliver_all();
  EXPECT_TRUE(group.at(1 - owner).is_drained());
  EXPECT_TRUE(group.at(owner).is_settled());
}

/// Rank 0 alone, in its second life.
TEST(ReplicatorDisk, ARankThatComesBackAloneGoesOnFromItsDisk) {
  const auto blocks = blocks_of(1, true);
  const std::vector<PlacedBlock> placed{{1, 1.0}};
  const Membership first = first_membership(placed, {1, 0});
  const Membership second = next_membership(first, placed, {2, 0});
  Replicator rank({.self = 0, .ranks = 2, .incarnation = 2, .has_disk = true}, blocks);
  const std::vector<FrontierEntry> frontier{{1, 7, 4}, {1, 3, 2}};
  EXPECT_FALSE(rank.restored(0, {1, 9}, 0, std::span(frontier).first(1))) << "of a run with one rank";
  EXPECT_FALSE(rank.restored(1, {1, 9}, 0, frontier)) << "of a run with two blocks";
  EXPECT_TRUE(rank.restored(0, {1, 9}, 0, frontier));
  EXPECT_FALSE(rank.restored(0, {1, 8}, 0, frontier)) << "older";

  ReplicaEffects out;
  rank.membership(second, out);
  ASSERT_TRUE(rank.owns(0));
  EXPECT_EQ(rank.version(0), (Version{2, 1}));
  EXPECT_EQ(rank.written(0), 4U) << "what the earlier life did is done";
  EXPECT_TRUE(std::ranges::equal(rank.frontier(0), frontier));
  out.clear();
  rank.wrote(0, 5, out);
  EXPECT_EQ(rank.frontier(0)[0], (FrontierEntry{2, 1, 5})) << "numbers begin anew";
  // There is no successor: the disk is the second copy.
  EXPECT_FALSE(rank.may_read(0, 0, {Level::kStrong, 0}));
  EXPECT_FALSE(rank.is_settled());
  rank.stored(0, {2, 1}, out);
  EXPECT_FALSE(rank.is_settled());
  rank.stored(0, {2, 2}, out);
  EXPECT_TRUE(rank.is_settled());
  EXPECT_TRUE(rank.may_read(0, 5, {Level::kStrong, 0}));
}

}  // namespace
}  // namespace concerto
