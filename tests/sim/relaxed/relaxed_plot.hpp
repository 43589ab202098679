// A simulated job at a relaxed level (relaxed_run.hpp): its rounds, its machines, and what happens to them. Times are
// in seconds.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cluster/sync/node.hpp"

namespace concerto::sim {

struct Disturbance {
  enum class Kind : std::uint8_t {
    kSlowness,  ///< Steps take `factor` times as long.
    kPause,     ///< The compute lane stands still, but messages are answered.
    kFreeze,    ///< The whole worker stands still.
    kStall,     ///< The link from the worker to `other` delivers nothing.
    kCut,       ///< The same in both directions.
    kBarrier,   ///< The worker calls for a barrier.
    kClose,     ///< The worker finds that training has converged.
    kAdjourn,   ///< The worker hears that the members change.
    kCount
  };
  Kind kind = Kind::kSlowness;
  double at = 0.0;
  double length = 0.0;
  Rank rank = 0;
  Rank other = 0;
  double factor = 1.0;
};

struct RelaxedPlot {
  enum class Theme : std::uint8_t {
    kCalm,        ///< The workers are equally fast, so no deadline may be missed.
    kStandstill,  ///< Under `eventual`, one worker stands still for long, and nothing else happens.
    kDrift,       ///< The sentinel guards workers that pause while they do not hear of the others.
    kStorm,
  };
  Theme theme = Theme::kStorm;
  NodeOptions node;                    ///< The options of every node, except for its rank.
  std::array<SweepOutline, 2> sweeps;  ///< By side, unless there is a rotation.
  std::optional<Rotation> rotation;
  bool sends_changes = false;
  std::uint32_t evaluates_every = 0;  ///< If it is not 0, all workers call for a barrier in these epochs.

  double step_seconds = 0.0;
  double jitter = 0.0;  ///< The fraction by which steps and latencies vary.
  double latency = 0.0;
  double bytes_per_second = 0.0;
  std::size_t piece_bytes = 0;
  std::vector<Disturbance> disturbances;

  [[nodiscard]] const DeadlineOptions& deadlines() const { return node.deadlines.value(); }
  [[nodiscard]] std::uint32_t most_misses(Side side) const;
  /// Returns the rounds that a worker's trainer lists for a sweep.
  [[nodiscard]] std::vector<SweepRound> rounds(Rank rank, std::uint32_t iteration, Side side) const;
  [[nodiscard]] std::size_t rounds_of_iteration() const;
  /// Returns an upper estimate of the time of an undisturbed iteration.
  [[nodiscard]] double iteration_seconds() const;
};

[[nodiscard]] RelaxedPlot draw_relaxed_plot(std::uint64_t seed);
[[nodiscard]] std::string describe(const RelaxedPlot& plot);

}  // namespace concerto::sim
