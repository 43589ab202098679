// What a run's report says of its snapshots.
#pragma once

#include <cstdint>
#include <string>

namespace concerto {

struct SnapshotFacts {
  std::uint64_t finished = 0;
  std::uint64_t failed = 0;  ///< begun, and not finished
  std::uint64_t bytes = 0;   ///< that this process wrote
  double seconds = 0.0;      ///< that writing them took, beside training
  std::string newest;        ///< name of the last one finished; empty: none
  std::string resumed_from;  ///< empty: the run began at the beginning
  std::uint32_t resumed_epoch = 0;
};

}  // namespace concerto
