// Which shares make an epoch, and shares as bytes.
#include "cluster/async/epochs/epoch_ledger.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include <gtest/gtest.h>

namespace concerto {
namespace {

using ShareList = std::vector<MeasuredShare>;

EpochLedger ledger_with(const ShareList& shares) {
  EpochLedger ledger(std::vector<BlockId>{4, 5, 6});
  for (const MeasuredShare& share : shares) EXPECT_TRUE(ledger.add(share));
  return ledger;
}

TEST(EpochLedger, TakesTheFirstSharesOfAnEpochAndOlderOnesOnlyWhenItIsLate) {
  EpochLedger ledger = ledger_with({{2, {4, 5}}, {1, {6}}, {1, {4, 5}}, {3, {4, 5}}, {1, {6}}});
  EXPECT_FALSE(ledger.add({1, {3}}));
  EXPECT_FALSE(ledger.cover(1, 0));
  EXPECT_EQ(ledger.cover(1, 1), (ShareList{{1, {4, 5}}, {1, {6}}}));
  ledger.recorded(1);
  EXPECT_EQ(ledger.shares().size(), 3U);
  EXPECT_FALSE(ledger.cover(2, 3));
  EXPECT_EQ(ledger.cover(2, 4), (ShareList{{2, {4, 5}}, {1, {6}}}));
}

TEST(EpochLedger, WaitsUntilSharesFitAfterAChangeOfOwners) {
  EpochLedger ledger = ledger_with({{1, {4, 5}}, {2, {5, 6}}});
  EXPECT_FALSE(ledger.cover(1, 100));
  ASSERT_TRUE(ledger.add({2, {4}}));
  EXPECT_EQ(ledger.cover(1, 2), (ShareList{{2, {4}}, {2, {5, 6}}}));
}

TEST(EpochLedger, WhatIsParsedOfAnyDamageEncodesToTheSameBytes) {
  const ShareList shares{{7, {1, 9}, {std::byte{3}}}, {8, {2}}};
  const std::vector<std::byte> bytes = encode_shares(shares);
  EXPECT_EQ(parse_shares(bytes), shares);
  EXPECT_FALSE(parse_shares(std::span(bytes).first(bytes.size() - 1)));
  EXPECT_FALSE(parse_shares(encode_shares(ShareList{{1, {2, 2}}})));
  for (std::size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
    std::vector<std::byte> damaged = bytes;
    damaged[bit / 8] ^= std::byte{1} << (bit % 8);
    const auto parsed = parse_shares(damaged);
    EXPECT_TRUE(!parsed || encode_shares(*parsed) == damaged) << bit;
  }
}

}  // namespace
}  // namespace concerto
