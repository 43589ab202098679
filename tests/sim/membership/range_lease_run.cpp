// See range_lease_run.hpp.
#include "sim/membership/range_lease_run.hpp"

#include <algorithm>
#include <numeric>
#include <stdexcept>
#include <vector>

#include "base/random/rng.hpp"
#include "cluster/placement/range_balancer.hpp"

namespace concerto::sim {
namespace {

class RangeLeaseRun {
 public:
  explicit RangeLeaseRun(std::uint64_t seed) : random_(seed, 0x4c45'4153), speeds_(2 + random_.below(7)) {
    for (std::size_t block = 0; block < kBlocks; ++block) {
      options_.work.push_back(between(0.8, 1.2) / kBlocks);
      options_.owners.push_back(static_cast<Rank>(block * speeds_.size() / kBlocks));
    }
    if (random_.below(3) == 0) options_.largest_share = 1.0 / static_cast<double>(speeds_.size() - 1);
  }

  /// The speeds are constant for a period, and then they change or a worker is lost.
  void run() {
    for (int period = 0; period < 3; ++period) {
      for (double& speed : speeds_) speed = random_.below(3) == 0 ? between(0.2, 1.0) : 1.0;
      if (speeds_.size() > 2 && random_.below(3) == 0) lose_last_worker();
      balancer_ = RangeBalancer(options_);
      int moves = 0;
      for (int epoch = 0; epoch < 8; ++epoch) moves += train_epoch(1.0) ? 1 : 0;
      require(moves <= 2, "blocks keep moving although the speeds are constant");
      if (options_.largest_share < 1.0) continue;
      const double loss = std::ranges::max(seconds()) * std::reduce(speeds_.begin(), speeds_.end()) / kEpochSeconds;
      require(loss < 1.35, "workers keep waiting for a slow one");
      if (loss < 1.05) require(!train_epoch(4.0) && !train_epoch(1.0), "one slow epoch moves blocks");
    }
  }

 private:
  static constexpr std::size_t kBlocks = 256;
  static constexpr double kEpochSeconds = 100.0;

  static void require(bool holds, const char* otherwise) {
    if (!holds) throw std::logic_error(otherwise);
  }
  double between(double low, double high) {
    return low + (high - low) * static_cast<double>(random_.below(1000)) / 1000.0;
  }

  void lose_last_worker() {
    speeds_.pop_back();
    for (Rank& owner : options_.owners)
      owner = owner < speeds_.size() ? owner : static_cast<Rank>(random_.below(speeds_.size()));
    options_.largest_share = std::max(options_.largest_share, 1.0 / static_cast<double>(speeds_.size()));
    options_.was_balanced = false;
  }

  [[nodiscard]] std::vector<double> seconds() const {
    std::vector<double> all(speeds_.size());
    for (std::size_t block = 0; block < kBlocks; ++block) {
      const Rank owner = options_.owners[block];
      all[owner] += kEpochSeconds * options_.work[block] / speeds_[owner];
    }
    return all;
  }

  /// One worker takes `hiccup` times its usual time. Returns whether blocks have moved.
  bool train_epoch(double hiccup) {
    std::vector<double> measured = seconds();
    for (double& one : measured) one *= between(0.98, 1.02);
    measured[random_.below(measured.size())] *= hiccup;
    require(!RangeBalancer(balancer_).plan_rebalance({measured}, 0), "blocks move after the last epoch");
    const auto decided = balancer_.plan_rebalance({measured}, 20);
    if (!decided) return false;
    const std::vector<std::uint32_t> blocks = parse_range_order(encode_range_order({*decided})).blocks;
    require(blocks.size() == speeds_.size() && std::ranges::min(blocks) > 0, "a worker gets no block");
    options_.owners.clear();
    for (Rank worker = 0; worker < blocks.size(); ++worker)
      options_.owners.insert(options_.owners.end(), blocks[worker], worker);
    require(options_.owners.size() == kBlocks, "a block has no owner, or two");
    require(std::ranges::max(blocks) <= 1.05 * options_.largest_share * kBlocks + 4,
            "a worker gets more users than it has memory for");
    options_.was_balanced = true;
    balancer_ = RangeBalancer(options_);
    return true;
  }

  Random random_;
  std::vector<double> speeds_;
  RangeBalancerOptions options_;
  RangeBalancer balancer_{options_};
};

}  // namespace

std::optional<std::string> simulate_range_leases(std::uint64_t seed) {
  try {
    RangeLeaseRun(seed).run();
  } catch (const std::logic_error& violation) {
    return violation.what();
  }
  return std::nullopt;
}

}  // namespace concerto::sim
