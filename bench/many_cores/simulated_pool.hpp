// A ThreadPool that runs all tasks on the calling thread and simulates their schedule on its workers. A program that
// links simulated_pool.cpp gets it in place of the real one.
#pragma once

namespace concerto::bench {

/// What the loops of all pools have done, in seconds of processor time.
struct LoopTimes {
  double work = 0.0;       ///< the sum of all tasks
  double makespans = 0.0;  ///< the sum over the loops of the time at which the last worker would have finished
};

/// Returns the times since the last call.
[[nodiscard]] LoopTimes take_loop_times();

}  // namespace concerto::bench
