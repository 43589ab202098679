// Divides the user blocks into ranges in proportion to the workers' speeds (see range_balancer.hpp).
#include "cluster/placement/range_balancer.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "base/codec/record.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

constexpr auto kRangeOrderCodec = make_codec<RangeOrder>([](auto& fields, auto& order) {
  fields(order.epoch, order.seconds);
  fields.to_end(order.blocks);
});

}  // namespace

std::string encode_range_order(const RangeOrder& order) {
  return kRangeOrderCodec.encode_text(order);
}

RangeOrder parse_range_order(std::string_view bytes) {
  return kRangeOrderCodec.decode(bytes).value_or(RangeOrder{});
}

RangeBalancer::RangeBalancer(RangeBalancerOptions options) : options_(std::move(options)) {
  const double total = std::accumulate(options_.work.begin(), options_.work.end(), 0.0);
  for (double& work : options_.work) work /= total;
}

std::vector<double> RangeBalancer::compute_speeds(std::span<const double> seconds) const {
  constexpr double kTiny = 1e-9;
  std::vector<double> speeds(seconds.size(), kTiny);
  for (std::size_t block = 0; block < options_.work.size(); ++block)
    speeds[options_.owners[block]] += options_.work[block];
  for (std::size_t worker = 0; worker < speeds.size(); ++worker) speeds[worker] /= std::max(seconds[worker], kTiny);
  return speeds;
}

/// Every worker keeps at least one block, so that its speed can still be measured.
std::vector<std::uint32_t> RangeBalancer::divide_blocks(std::span<const double> speeds) const {
  const double largest = planted(NodeBug::kLeaseBeyondMemory)
                             ? 1.0
                             : std::max(options_.largest_share, 1.0 / static_cast<double>(speeds.size()));
  std::vector<std::size_t> fastest_first(speeds.size());
  std::iota(fastest_first.begin(), fastest_first.end(), 0);
  std::ranges::stable_sort(fastest_first, std::greater{}, [&](std::size_t worker) { return speeds[worker]; });
  std::vector<double> shares(speeds.size());
  double work_left = 1.0;
  double speed_left = std::accumulate(speeds.begin(), speeds.end(), 0.0);
  for (const std::size_t worker : fastest_first) {
    shares[worker] = std::min(largest, work_left * speeds[worker] / std::max(speed_left, speeds[worker]));
    work_left -= shares[worker];
    speed_left -= speeds[worker];
  }
  std::vector<std::uint32_t> blocks(speeds.size());
  std::size_t worker = 0;
  double room = shares.front();
  for (std::size_t block = 0; block < options_.work.size(); ++block) {
    const std::size_t later_workers = speeds.size() - 1 - worker;
    const bool is_full = room < options_.work[block] / 2 || options_.work.size() - block <= later_workers;
    if (is_full && blocks[worker] > 0 && later_workers > 0) room += shares[++worker];
    room -= options_.work[block];
    ++blocks[worker];
  }
  return blocks;
}

double RangeBalancer::saved_fraction(std::span<const std::uint32_t> blocks, std::span<const double> seconds) const {
  const std::vector<double> speeds = compute_speeds(seconds);
  double longest = 0.0;
  auto next = options_.work.begin();
  for (std::size_t worker = 0; worker < blocks.size(); ++worker) {
    const auto first = std::exchange(next, next + blocks[worker]);
    longest = std::max(longest, std::accumulate(first, next, 0.0) / speeds[worker]);
  }
  return 1.0 - longest / std::ranges::max(seconds);
}

std::optional<std::vector<std::uint32_t>> RangeBalancer::plan_rebalance(std::span<const double> seconds,
                                                                        std::uint32_t epochs_left) {
  constexpr double kClearGain = 0.25;
  constexpr double kLeastGain = 0.1;
  constexpr double kEpochsOfMove = 0.5;   // The cost of a move in epochs, for reading the interactions again.
  constexpr double kSecondsOfMove = 0.1;  // The cost of a move in seconds, for reconnecting.
  const std::vector<double> earlier = std::exchange(earlier_seconds_, {seconds.begin(), seconds.end()});
  std::vector<std::uint32_t> blocks = divide_blocks(compute_speeds(seconds));
  double expected = saved_fraction(blocks, seconds);
  const bool is_clear = expected >= kClearGain && earlier.empty() && !options_.was_balanced;
  if (!is_clear && !planted(NodeBug::kLeaseOnOneEpoch))
    expected = earlier.empty() ? 0.0 : std::min(expected, saved_fraction(blocks, earlier));
  const double saved_seconds = (expected * epochs_left - kEpochsOfMove) * std::ranges::max(seconds);
  if (expected >= kLeastGain && saved_seconds > kSecondsOfMove) return blocks;
  return std::nullopt;
}

}  // namespace concerto
