// Who owns what as ranks come and go: little moves, and loads stay even.
#include "cluster/async/protocol/block_owners.hpp"

#include <algorithm>
#include <numeric>
#include <set>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

/// One table, on four founders.
class OwnedTable {
 public:
  explicit OwnedTable(std::size_t blocks, std::uint32_t copies = 2)
      : placed_(draw(blocks)), owners_({{placed_, copies}}, 8, roster_of({{0, 1}, {1, 1}, {2, 1}, {3, 1}})) {}

  std::uint32_t change_to(const std::vector<RosterMember>& members) {
    return owners_.follow(roster_of(members)).value_or(0);
  }
  [[nodiscard]] const Membership& record() const { return owners_.record(); }
  /// Of all work.
  [[nodiscard]] double share(Rank rank) const {
    std::vector<double> loads(8);
    for (std::size_t b = 0; b < placed_.size(); ++b) loads[record().places[b].owner] += placed_[b].weight;
    return loads[rank] / std::accumulate(loads.begin(), loads.end(), 0.0);
  }

 private:
  static std::vector<PlacedBlock> draw(std::size_t blocks) {
    Random random(blocks);
    std::vector<PlacedBlock> placed(blocks);
    for (std::size_t b = 0; b < blocks; ++b) placed[b] = {b, 1.0 + 3.0 * random.uniform()};
    return placed;
  }
  static Roster roster_of(const std::vector<RosterMember>& members) {
    Roster roster;
    roster.members = members;
    return roster;
  }
  std::vector<PlacedBlock> placed_;
  BlockOwners owners_;
};

TEST(BlockOwners, OnlyTheLostRanksBlocksMoveAndTheirTermsRise) {
  OwnedTable table(100);
  const Membership before = table.record();
  table.change_to({{0, 1}, {1, 1}, {3, 1}});
  for (std::size_t b = 0; b < before.places.size(); ++b) {
    const BlockPlace& place = table.record().places[b];
    const bool is_lost = before.places[b].owner == 2;
    EXPECT_EQ(place.owner != before.places[b].owner, is_lost);
    EXPECT_EQ(place.term, is_lost ? 2U : 1U);
    EXPECT_EQ(place.was_orphaned, is_lost);
  }
}

TEST(BlockOwners, AFifthRankGetsAFifthAndNothingElseMoves) {
  for (const std::size_t blocks : {1, 4, 7, 15, 58, 95, 1024}) {
    OwnedTable table(blocks);
    const std::uint32_t moved = table.change_to({{0, 1}, {1, 1}, {2, 1}, {3, 1}, {6, 1}});
    EXPECT_LE(moved, 0.22 * static_cast<double>(blocks));
    EXPECT_EQ(moved, std::ranges::count(table.record().places, 6U, &BlockPlace::owner));
    EXPECT_LE(table.share(6), 0.22);
    EXPECT_GE(table.share(6), blocks > 50 ? 0.18 : 0.0) << blocks;
  }
}

TEST(BlockOwners, LoadsAreEvenAfterEachOfAHundredLossesAndReturns) {
  OwnedTable table(95);
  std::vector<RosterMember> all{{0, 1}, {1, 1}, {2, 1}, {3, 1}};
  Random random(1);
  for (int kill = 0; kill < 100; ++kill) {
    RosterMember& victim = all[random.below(4)];
    std::vector<RosterMember> others = all;
    std::erase(others, victim);
    table.change_to(others);
    for (Rank r = 0; r < 4; ++r) ASSERT_LE(table.share(r), 1.1 / 3) << kill;
    ++victim.incarnation;
    table.change_to(all);
    for (Rank r = 0; r < 4; ++r) ASSERT_LE(table.share(r), 1.1 / 4) << kill;
  }
}

TEST(BlockOwners, CopiesAreOnAsManyRanksAsAskedForAndNoneOnALeaver) {
  for (const std::uint32_t copies : {1U, 2U, 3U, 1024U}) {
    OwnedTable table(20, copies);
    table.change_to({{0, 1}, {1, 1, true}, {2, 1}, {3, 1}});
    for (const BlockPlace& place : table.record().places) {
      std::set<Rank> keepers(place.further.begin(), place.further.end());
      keepers.insert({place.owner, place.successor});
      keepers.erase(kNoRank);
      EXPECT_EQ(keepers.size(), std::min(copies, 3U));
      EXPECT_FALSE(keepers.contains(1));
    }
  }
}

TEST(BlockOwners, ALeaverThatIsLeftAloneStays) {
  OwnedTable table(20);
  EXPECT_EQ(table.change_to({{0, 1}, {1, 1}, {2, 1}, {3, 1}}), 0U);
  EXPECT_EQ(table.record().epoch, 1U) << "a roster with the same members is no change";
  table.change_to({{0, 1}, {1, 1, true}});
  EXPECT_EQ(table.change_to({{1, 1, true}}), 20U);
  EXPECT_FALSE(table.record().is_leaving(1));
}

}  // namespace
}  // namespace concerto
