// Tests how much evidence the balancer needs at a relaxed level. The simulation tests how it divides the blocks.
#include "cluster/placement/range_balancer.hpp"

#include <cstdint>
#include <vector>

#include <gtest/gtest.h>

namespace concerto::test {
namespace {

/// Four workers have ten equal blocks each.
RangeBalancer balancer_of_four() {
  RangeBalancerOptions options{.work = std::vector(40, 1.0), .owners = {}};
  for (Rank worker = 0; worker < 4; ++worker) options.owners.insert(options.owners.end(), 10, worker);
  return RangeBalancer(options);
}

const ComputeTimes steady_straggler{{1.0, 1.0, 1.0, 3.0}, {1.2, 1.3, 1.1, 4.0}};
const ComputeTimes disturbed_straggler{{1.0, 1.0, 1.0, 3.0}, {1.2, 3.0, 1.1, 1.2}};

TEST(RangeBalancer, MovesBlocksAtOnceIfTheOtherWorkersAreSteady) {
  EXPECT_EQ(balancer_of_four().plan_rebalance(steady_straggler, 10), (std::vector<std::uint32_t>{12, 12, 12, 4}));
  EXPECT_TRUE(balancer_of_four().plan_rebalance({{1.0, 1.0, 3.0, 3.1}, {1.2, 1.3, 4.0, 4.0}}, 10));
}

TEST(RangeBalancer, NeedsThreeSlowEpochsInARowAfterADisturbance) {
  RangeBalancer balancer = balancer_of_four();
  EXPECT_FALSE(balancer.plan_rebalance(disturbed_straggler, 10));
  EXPECT_FALSE(balancer.plan_rebalance(steady_straggler, 10));
  EXPECT_FALSE(balancer.plan_rebalance({{1.0, 1.0, 1.0, 1.0}, {1.2, 1.2, 1.2, 1.2}}, 10));
  EXPECT_FALSE(balancer.plan_rebalance(steady_straggler, 10));
  EXPECT_FALSE(balancer.plan_rebalance(disturbed_straggler, 10));
  EXPECT_TRUE(balancer.plan_rebalance(steady_straggler, 10));
}

TEST(RangeBalancer, ChargesMoreForAMoveAtARelaxedLevel) {
  EXPECT_TRUE(balancer_of_four().plan_rebalance({steady_straggler.seconds}, 2));
  EXPECT_FALSE(balancer_of_four().plan_rebalance(steady_straggler, 2));
}

}  // namespace
}  // namespace concerto::test
