// The measurements that each worker takes of itself for automatic level selection (auto_dial.hpp). They are moving
// averages, and each message is self-contained. A lost message therefore does no harm, and a new coordinator needs only
// one message from each worker.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/version.hpp"

namespace concerto {

class AsynchronousNode;
struct AsynchronousOptions;
struct BlockStep;
struct ReplicatedBlock;

/// One worker's measurements. Arrays are indexed by `Side`, and no value is negative.
struct RankFigures {
  /// Identifies the level setting of the worker's last step, by the first sweep under that setting.
  SweepClock setting = 0;
  /// The number of sweeps that the worker has done under the level setting that `setting` identifies.
  double sweeps = 0.0;
  /// The seconds of a half-sweep that writes the matrix, or 0 if the worker has no such work.
  std::array<double, 2> compute{};
  std::array<double, 2> waiting{};  ///< The seconds per sweep that steps waited to read the matrix.
  /// The drift of other workers' replicas of this worker's blocks, relative to the blocks' norm.
  std::array<double, 2> drift{};
  double delay = 0.0;  ///< The seconds from publishing a version to its acknowledgment.
  double bytes = 0.0;  ///< The bytes sent per sweep.
  double lag = 0.0;    ///< The staleness in sweeps of the oldest block that a step read.
  /// For SGD, the fraction of the deltas that was dropped when they were merged with concurrent deltas of other
  /// workers.
  double damped = 0.0;

  [[nodiscard]] double sweep_seconds() const noexcept { return compute[0] + compute[1]; }
  friend bool operator==(const RankFigures&, const RankFigures&) = default;
};

/// Encodes the measurements in 92 bytes, and parses them. Parsing returns nullopt if the bytes are malformed.
[[nodiscard]] std::vector<std::byte> encode_rank_figures(RankFigures figures);
[[nodiscard]] std::optional<RankFigures> parse_rank_figures(std::span<const std::byte> bytes);

struct StepSample {
  Side table = Side::kItems;
  double work = 0.0;                 ///< The predicted work of the step.
  std::array<double, 2> own_work{};  ///< The predicted work of the worker's half-sweep for each `Side`.
  double lag = 0.0;
  SweepClock setting = 0;
};

/// Describes a step that is about to begin. Takes O(blocks) time.
[[nodiscard]] StepSample sample_step(const AsynchronousNode& node, const AsynchronousOptions& options,
                                     std::span<const ReplicatedBlock> blocks, const BlockStep& step);

/// Maintains a worker's moving averages. They decay with the work done rather than with time, so they suit sweeps of
/// milliseconds and of hours alike. All methods take O(1) time.
class RankMeter {
 public:
  void stepped(const StepSample& step, double seconds);
  void waited(Side table, double seconds);
  /// Records `count` acknowledgments whose delays add up to `seconds`.
  void acknowledged(double seconds, std::uint64_t count);
  void sent(std::uint64_t bytes);
  /// Records the merge of an SGD delta. `unseen` counts the versions by other writers since the one that the delta was
  /// computed from.
  void merged(std::uint32_t unseen);

  /// Returns all measurements except the drift. If a matrix has had no step yet, its time is predicted from the other
  /// one.
  [[nodiscard]] RankFigures figures() const;

 private:
  /// The ratio of two sums that decay at the same rate.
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
