// The critical path of a job: the largest processor time of any worker between two synchronizations, summed over the
// job. With single-threaded workers, it predicts the time on one core each and an ideal network.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <vector>

namespace concerto {

enum class JobPhase : std::uint8_t { kPreparing, kStarting, kTraining, kEvaluating, kPublishing };
inline constexpr std::array kJobPhaseNames{"preparing", "starting", "training", "evaluating", "publishing"};

struct PathInterval {
  double seconds = 0.0;
  std::uint64_t phase = 0;
};

/// Ends the current interval of this process. All workers must call this function and `enter_phase` at the same points.
void note_synchronization();
void enter_phase(JobPhase phase);
[[nodiscard]] std::vector<PathInterval> own_intervals();

struct CriticalPath {
  using ByPhase = std::array<double, kJobPhaseNames.size()>;
  ByPhase seconds{};
  std::vector<ByPhase> workers;  ///< The processor time of each worker.
};

/// Computes the critical path. `all` concatenates the intervals of all workers, which must each have the same number.
[[nodiscard]] CriticalPath compute_critical_path(std::span<const PathInterval> all, std::size_t workers);

}  // namespace concerto
