// Records the processor time between synchronizations and computes the critical path (see critical_path.hpp).
#include "cluster/exchange/critical_path.hpp"

#include <algorithm>
#include <ctime>
#include <mutex>
#include <utility>

namespace concerto {
namespace {

/// Beyond this number, the intervals of a phase are merged, so that the memory and the final exchange stay small.
constexpr std::size_t kMostIntervals = std::size_t{1} << 15U;

struct PathRecord {
  std::mutex mutex;
  std::vector<PathInterval> intervals;
  std::uint64_t phase = 0;
  double seconds = 0.0;
};
// NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables): This state describes the whole process.
PathRecord path_record;
// NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables)

}  // namespace

void note_synchronization() {
  const std::scoped_lock lock(path_record.mutex);
  std::vector<PathInterval>& intervals = path_record.intervals;
  auto same_phase = std::ranges::find(intervals, path_record.phase, &PathInterval::phase);
  if (intervals.size() < kMostIntervals || same_phase == intervals.end())
    same_phase = intervals.insert(intervals.end(), {0.0, path_record.phase});
  const double now = static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
  same_phase->seconds += now - std::exchange(path_record.seconds, now);
}

void enter_phase(JobPhase phase) {
  note_synchronization();
  const std::scoped_lock lock(path_record.mutex);
  path_record.phase = static_cast<std::uint64_t>(phase);
}

std::vector<PathInterval> own_intervals() {
  const std::scoped_lock lock(path_record.mutex);
  return path_record.intervals;
}

CriticalPath compute_critical_path(std::span<const PathInterval> all, std::size_t workers) {
  CriticalPath path{{}, std::vector<CriticalPath::ByPhase>(workers)};
  const std::size_t count = all.size() / workers;
  for (std::size_t k = 0; k < count; ++k) {
    double longest = 0.0;
    for (std::size_t worker = 0; worker < workers; ++worker) {
      const PathInterval& interval = all[worker * count + k];
      path.workers[worker].at(interval.phase) += interval.seconds;
      longest = std::max(longest, interval.seconds);
    }
    path.seconds.at(all[k].phase) += longest;
  }
  return path;
}

}  // namespace concerto
