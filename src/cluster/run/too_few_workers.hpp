// Waits for a replacement when the remaining workers lack the memory to take over the work of a lost worker.
#pragma once

#include <chrono>
#include <optional>
#include <stop_token>
#include <string>

#include "concerto/base/error.hpp"

#include "cluster/membership/group.hpp"

namespace concerto {

/// Returns whether `roster` is in stage `kTraining` and fewer than `least` of its members would train.
[[nodiscard]] bool has_too_few_workers(const Roster& roster, Rank least);
/// Throws Error{kOutOfMemory} if there are too few workers while a run starts or concludes. Only a run that is training
/// waits for more workers.
void require_enough_workers(const Roster& roster, Rank least);

/// A time-limited wait for another worker, under a membership view that is too small.
class WorkerWait {
 public:
  /// Starts the wait. The first member of `roster` logs a warning.
  WorkerWait(const GroupSetup& setup, const Roster& roster, Rank least);

  /// Returns Error{kOutOfMemory} once `cluster.meet_limit_ms` has passed or a stop is requested, and nullopt until
  /// then.
  [[nodiscard]] std::optional<Error> failure(const std::stop_token& stop) const;

 private:
  std::string shortage_;
  std::chrono::steady_clock::time_point end_;
};

/// Blocks until `roster` has a successor or this worker's membership has ended. Throws the error of
/// `WorkerWait::failure()` if the wait ends first.
void await_more_workers(const Group& group, const Roster& roster, Rank least, const std::stop_token& stop);

}  // namespace concerto
