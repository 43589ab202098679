// The report's data on a run's checkpoints.
#pragma once

#include <cstdint>
#include <string>

namespace concerto {

struct SnapshotFacts {
  std::uint64_t finished = 0;
  std::uint64_t failed = 0;  ///< The number of checkpoints that were begun but not finished.
  std::uint64_t bytes = 0;   ///< The bytes that one worker wrote, not the total of all workers.
  double seconds = 0.0;      ///< The time spent writing checkpoints, concurrently with training.
  std::string newest;        ///< The name of the last finished checkpoint, or empty.
  std::string resumed_from;  ///< The checkpoint that the run resumed from, or empty.
  std::uint32_t resumed_epoch = 0;
};

}  // namespace concerto
