// Divides the user blocks into ranges in proportion to the workers' speeds (see range_balancer.hpp).
#include "cluster/placement/range_balancer.hpp"

#include <algorithm>
#include <numeric>
#include <ranges>
#include <utility>

#include "base/codec/record.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

constexpr auto kRangeOrderCodec = make_codec<RangeOrder>([](auto& fields, auto& order) {
  fields(order.epoch, order.seconds);
  fields.to_end(order.blocks);
});

/// Returns whether a worker was slow in only one of the two sweeps. Stragglers are left out, because they do so few
/// steps that their fixed costs distort the ratio.
bool shows_disturbance(const ComputeTimes& times) {
  constexpr double kStragglerFactor = 2.0;
  constexpr double kMostDeviation = 1.5;
  const double longest = kStragglerFactor * std::ranges::min(times.seconds);
  std::vector<double> ratios;
  for (const auto [seconds, ratio] : std::views::zip(times.seconds, times.sweep_ratios)) {
    if (seconds <= longest) ratios.push_back(ratio);
  }
  return !ratios.empty() && std::ranges::max(ratios) > kMostDeviation * std::ranges::min(ratios);
}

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

/// Where workers slow down and recover by themselves, one of them often looks like a straggler for an epoch or two.
std::optional<std::vector<std::uint32_t>> RangeBalancer::plan_rebalance(const ComputeTimes& times,
                                                                        std::uint32_t epochs_left) {
  constexpr double kClearGain = 0.25;
  constexpr double kLeastGain = 0.1;
  constexpr std::size_t kEpochsIfDisturbed = 3;
  constexpr double kSecondsOfMove = 0.1;  // The cost of a move in seconds, for reconnecting.
  // Its cost in epochs, for reading the interactions again. At a relaxed level, an iteration also waits for everyone.
  const double epochs_of_move = times.sweep_ratios.empty() ? 0.5 : 1.5;
  recent_seconds_.insert(recent_seconds_.begin(), times.seconds);
  if (recent_seconds_.size() > kEpochsIfDisturbed) recent_seconds_.pop_back();
  has_seen_disturbance_ = has_seen_disturbance_ || shows_disturbance(times);

  std::vector<std::uint32_t> blocks = divide_blocks(compute_speeds(times.seconds));
  double expected = saved_fraction(blocks, times.seconds);
  const bool is_clear = expected >= kClearGain && recent_seconds_.size() == 1 && !options_.was_balanced;
  std::size_t epochs = is_clear || planted(NodeBug::kLeaseOnOneEpoch) ? 1 : 2;
  if (has_seen_disturbance_) epochs = kEpochsIfDisturbed;
  if (recent_seconds_.size() < epochs) return std::nullopt;
  for (const std::vector<double>& seconds : std::span(recent_seconds_).first(epochs))
    expected = std::min(expected, saved_fraction(blocks, seconds));
  const double saved_seconds = (expected * epochs_left - epochs_of_move) * std::ranges::max(times.seconds);
  if (expected >= kLeastGain && saved_seconds > kSecondsOfMove) return blocks;
  return std::nullopt;
}

}  // namespace concerto
