// What a rank measures of itself for the automatic choice (auto_dial.hpp). Figures are moving averages and complete in
// themselves: a lost message is not missed, and a new coordinator knows all after one from each rank.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/replication/version.hpp"

namespace concerto {

class AsynchronousNode;
struct AsynchronousOptions;
struct BlockStep;
struct ReplicatedBlock;

/// Arrays are by Side. Nothing is negative.
struct RankFigures {
  SweepClock setting = 0;           ///< the first sweep of the setting that its last step was under
  double sweeps = 0.0;              ///< that it has done under that one
  std::array<double, 2> compute{};  ///< seconds of a half-sweep that writes the table; 0: it has no such work
  std::array<double, 2> waiting{};  ///< seconds a sweep for which steps waited to read the table
  std::array<double, 2> drift{};    ///< of others' copies of its blocks, as a share of their norm
  double delay = 0.0;               ///< seconds from a publication to its acknowledgement
  double bytes = 0.0;               ///< sent in a sweep
  double lag = 0.0;                 ///< sweeps by which the oldest block that a step read was behind
  double damped = 0.0;              ///< sgd: the share of deltas that merging dropped, because others crossed them

  [[nodiscard]] double sweep_seconds() const noexcept { return compute[0] + compute[1]; }
  friend bool operator==(const RankFigures&, const RankFigures&) = default;
};

/// As they travel, in 92 bytes, and back; nothing for other bytes.
[[nodiscard]] std::vector<std::byte> encode_rank_figures(RankFigures figures);
[[nodiscard]] std::optional<RankFigures> parse_rank_figures(std::span<const std::byte> bytes);

struct StepSample {
  Side table = Side::kItems;
  double work = 0.0;                 ///< predicted, of the step
  std::array<double, 2> own_work{};  ///< likewise of the rank's half-sweeps, by Side
  double lag = 0.0;
  SweepClock setting = 0;
};

/// Of a step that begins. O(blocks).
[[nodiscard]] StepSample sample_step(const AsynchronousNode& node, const AsynchronousOptions& options,
                                     std::span<const ReplicatedBlock> blocks, const BlockStep& step);

/// Forgets by work, not by time, so that it serves sweeps of milliseconds and of hours alike. All is O(1).
class RankMeter {
 public:
  void stepped(const StepSample& step, double seconds);
  void waited(Side table, double seconds);
  /// `seconds`: the sum of `count` delays.
  void acknowledged(double seconds, std::uint64_t count);
  void sent(std::uint64_t bytes);
  /// `unseen`: as ReplicaEffect's.
  void merged(std::uint32_t unseen);

  /// Without drift. A table that has had no step yet is predicted from the other.
  [[nodiscard]] RankFigures figures() const;

 private:
  /// Of two sums that fade alike.
  struct Ratio {
    double sum = 0.0;
    double weight = 0.0;
    void add(double to_sum, double to_weight, double kept = 1.0) noexcept {
      sum = sum * kept + to_sum;
      weight = weight * kept + to_weight;
    }
    [[nodiscard]] double value() const noexcept { return weight > 0.0 ? sum / weight : 0.0; }
  };

  StepSample last_;
  double sweeps_ = 0.0;
  std::array<Ratio, 2> pace_;
  std::array<Ratio, 2> waiting_;
  Ratio delay_;
  Ratio bytes_;
  Ratio lag_;
  Ratio damped_;
};

}  // namespace concerto
