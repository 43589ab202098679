// Decides between epochs whether blocks of the home side should move from slow workers to fast ones. It is a pure state
// machine, so all workers reach the same decision from the same measurements.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

struct RangeOrder {
  std::vector<std::uint32_t> blocks;  ///< For each worker, the number of consecutive blocks that it gets.
  std::uint32_t epoch = 0;            ///< The last epoch before the move.
  double seconds = 0.0;               ///< The time since training began.
};

[[nodiscard]] std::string encode_range_order(const RangeOrder& order);
[[nodiscard]] RangeOrder parse_range_order(std::string_view bytes);

struct RangeBalancerOptions {
  std::vector<double> work;    ///< The predicted work of each block.
  std::vector<Rank> owners;    ///< The current owner of each block.
  double largest_share = 1.0;  ///< The largest fraction of the work that fits into a worker's memory.
  /// Whether the owners come from an earlier rebalancing. If so, a single slow epoch does not trigger another.
  bool was_balanced = false;
};

/// What the workers have measured in one epoch, by worker.
struct ComputeTimes {
  std::vector<double> seconds;
  std::vector<double> sweep_ratios{};  ///< At a relaxed level, `Tally::sweep_ratio`. Under `strong`, it is empty.
};

class RangeBalancer {
 public:
  explicit RangeBalancer(RangeBalancerOptions options);

  /// Takes the times of one epoch. Returns RangeOrder::blocks if a move is worth its cost.
  [[nodiscard]] std::optional<std::vector<std::uint32_t>> plan_rebalance(const ComputeTimes& times,
                                                                         std::uint32_t epochs_left);

 private:
  [[nodiscard]] std::vector<double> compute_speeds(std::span<const double> seconds) const;
  [[nodiscard]] std::vector<std::uint32_t> divide_blocks(std::span<const double> speeds) const;
  /// Returns the fraction of an epoch's time that would be saved if each worker had the number of blocks in `blocks`.
  /// `seconds` has each worker's compute time in that epoch.
  [[nodiscard]] double saved_fraction(std::span<const std::uint32_t> blocks, std::span<const double> seconds) const;

  RangeBalancerOptions options_;
  std::vector<std::vector<double>> recent_seconds_;  ///< Of the last epochs, beginning with the newest.
  bool has_seen_disturbance_ = false;
};

}  // namespace concerto
