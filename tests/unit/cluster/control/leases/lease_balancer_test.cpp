// The balancer with meters of ranks whose speeds are given, and the bytes of its messages.
#include "cluster/control/leases/lease_balancer.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "cluster/async/protocol/block_owners.hpp"

namespace concerto {
namespace {

/// Alternating sweeps in lock step, over blocks whose weights differ by a third, timed with 10 % of noise.
class BalancedRun {
 public:
  BalancedRun(Rank ranks, std::uint32_t blocks_a_table) : slowness(ranks, 1.0) {
    for (BlockId b = 0; b < 2 * blocks_a_table; ++b) {
      blocks_.push_back({b < blocks_a_table ? Side::kItems : Side::kUsers});
      weights_.push_back(85 + b * 7 % 31);
      placed_.push_back({b, static_cast<double>(weights_.back())});
    }
    tables_ = placed_tables(placed_, blocks_, 2);
    record = balanced_membership(tables_, std::vector<Incarnation>(ranks, 1));
    for (Rank r = 0; r < ranks; ++r) meters_.emplace_back(WeightedBlocks{blocks_, weights_}, r);
    balancer_ = LeaseBalancer({blocks_, weights_});
  }

  /// The seconds of the last.
  double sweep(std::uint32_t count) {
    double took = 0.0;
    for (; count > 0; --count) {
      ++sweep_;
      took = half_sweep(Side::kItems);
      took += half_sweep(Side::kUsers);
    }
    return took;
  }
  [[nodiscard]] double share(Rank rank) const { return work_shares({blocks_, weights_}, record)[rank]; }

  std::vector<double> slowness;
  Membership record;
  std::vector<LeaseOrder> orders;

 private:
  double half_sweep(Side table) {
    std::vector<double> times(slowness.size());
    for (BlockId b = 0; b < blocks_.size(); ++b) {
      if (blocks_[b].table != table) continue;
      const Rank rank = record.places[b].owner;
      const double took = 1e-4 * static_cast<double>(weights_[b]) * slowness[rank] * (0.95 + 0.1 * random_.uniform());
      times[rank] += took;
      const auto report = meters_[rank].step_done(record, sweep_, std::array{b}, took);
      const auto proposal = report ? balancer_.received(record, rank, *report, seconds_) : std::nullopt;
      if (!proposal) continue;
      orders.push_back({proposal->moves, sweep_, seconds_});
      balancer_.follow(orders.back());
      record = leased_membership(record, tables_, proposal->moves);
    }
    seconds_ += std::ranges::max(times);
    return std::ranges::max(times);
  }

  std::vector<ReplicatedBlock> blocks_;
  std::vector<std::uint64_t> weights_;
  std::vector<PlacedBlock> placed_;
  std::vector<PlacedTable> tables_;
  std::vector<SpeedMeter> meters_;
  LeaseBalancer balancer_{WeightedBlocks{}};
  Random random_{1, 1};
  SweepClock sweep_ = 0;
  double seconds_ = 0.0;
};

TEST(LeaseBalancer, RelievesASlowRankWithinTheFirstHalfSweep) {
  BalancedRun run(4, 60);
  run.slowness[3] = 3.0;
  EXPECT_LT(run.sweep(10), 1.05 * 120 * 0.01 / (3 + 1.0 / 3)) << "all work over the sum of the speeds";
  ASSERT_FALSE(run.orders.empty());
  EXPECT_EQ(run.orders.front().seconds, 0.0);
  EXPECT_LE(run.orders.size(), 2U);
  EXPECT_NEAR(run.share(3), 0.1, 0.01);
}

TEST(LeaseBalancer, NoiseAndHiccupsMoveNothing) {
  BalancedRun run(4, 60);
  for (Rank r = 0; r < 8; ++r) {
    run.sweep(3);
    run.slowness[r % 4] = 5.0;
    run.sweep(2);
    run.slowness[r % 4] = 1.0;
  }
  EXPECT_TRUE(run.orders.empty());
}

TEST(LeaseBalancer, WorkGoesBackToARankThatRecoversAlsoAmongMany) {
  for (const Rank ranks : {4U, 32U}) {
    BalancedRun run(ranks, 16 * ranks);
    run.sweep(2);
    run.slowness[1] = 40.0;
    run.sweep(8);
    EXPECT_LT(run.share(1) * ranks, 0.1);
    EXPECT_GT(run.share(1), 0.0);
    run.slowness[1] = 1.0;
    run.sweep(14);
    EXPECT_NEAR(run.share(1) * ranks, 1.0, 0.15);
  }
}

TEST(LeaseBalancer, RestsLongerTheMoreItHasMoved) {
  BalancedRun run(2, 8);
  for (int change = 0; change < 200; ++change) {
    run.slowness = {change % 2 == 0 ? 3.0 : 1.0, change % 2 == 0 ? 1.0 : 3.0};
    run.sweep(6);
  }
  EXPECT_GT(run.orders.size(), 20U);
  EXPECT_LT(run.orders.size(), 70U);
}

TEST(LeaseMessages, WhatIsParsedIsWhatWasWrittenWhateverTheBytes) {
  const LeaseOrder order{{{3, 1}, {900, 63}}, 7, 1.5};
  const SpeedReport report{4, Side::kUsers, 0.25, true};
  EXPECT_EQ(parse_lease_order(encode_lease_order(order)), order);
  EXPECT_EQ(parse_speed_report(encode_speed_report(report)), report);
  EXPECT_FALSE(parse_speed_report(encode_speed_report({4, Side::kUsers, 0.0, false})));
  Random random(2, 1);
  const auto damaged = [&]<class Bytes>(Bytes bytes) {
    const auto below = [&](std::size_t bound) {
      return static_cast<std::size_t>(random.uniform() * static_cast<double>(bound));
    };
    bytes[below(bytes.size())] = static_cast<typename Bytes::value_type>(below(256));
    if (below(2) == 0) bytes.resize(below(2 * bytes.size()));
    return bytes;
  };
  for (int trial = 0; trial < 2'000; ++trial) {
    const std::string text = damaged(encode_lease_order(order));
    if (const auto parsed = parse_lease_order(text)) {
      EXPECT_EQ(encode_lease_order(*parsed), text);
    }
    const std::vector<std::byte> bytes = damaged(encode_speed_report(report));
    if (const auto parsed = parse_speed_report(bytes)) {
      EXPECT_EQ(encode_speed_report(*parsed), bytes);
    }
  }
}

}  // namespace
}  // namespace concerto
