// Communicators between the threads of one process, with faults that a test can cause.
#pragma once

#include <memory>
#include <vector>

#include "concerto/base/ids.hpp"

#include "comm/communicator.hpp"

namespace concerto {

/// What a test does to the ranks of an inproc group. Thread-safe.
class InprocFaults {
 public:
  virtual ~InprocFaults() = default;
  /// The rank's messages, in both directions, stay where they are until resume(), as those of a stopped process do.
  virtual void pause(Rank rank) = 0;
  virtual void resume(Rank rank) = 0;
  /// The rank's connections end, as those of a killed process do.
  virtual void cut(Rank rank) = 0;
};

struct InprocGroup {
  std::vector<std::unique_ptr<Communicator>> ranks;  ///< by rank; each may be used in a thread of its own
  std::shared_ptr<InprocFaults> faults;
};

/// Creates `size` communicators that share memory. They have the same protocol and failures as over a network.
[[nodiscard]] InprocGroup make_inproc_group(Rank size, const CommLimits& limits);

}  // namespace concerto
