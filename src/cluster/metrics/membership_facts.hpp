// The report's data on workers that joined, left or were lost.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

/// How training resumed after a membership change.
struct Resumption {
  double seconds = 0.0;  ///< The time from when a worker learned of the change to its next step.
  std::uint64_t blocks = 0;
  std::uint64_t moved = 0;       ///< The blocks that moved to other owners.
  std::uint64_t recomputed = 0;  ///< The blocks that had no copy left and were recomputed.
  std::uint64_t restored = 0;    ///< The blocks that had no copy left and were restored from a checkpoint.
};

struct MembershipChange {
  std::uint32_t epoch = 0;  ///< The epoch of the membership view.
  std::string change;       ///< The kind of change, such as "lost" or "joined".
  Rank rank = kNoRank;      ///< The affected worker, or `kNoRank` if the change is not about a single worker.
  Incarnation incarnation = 0;
  Rank ranks = 0;  ///< The number of workers after the change.
  std::string evidence;
  std::string snapshot;                    ///< For a rollback, the name of the checkpoint.
  std::optional<double> detected_seconds;  ///< For a loss, the time that it took to detect.
  std::optional<Resumption> resumption;    ///< Empty if no step followed the change.
};

struct MembershipFacts {
  std::uint32_t ranks_lost = 0;
  std::uint32_t ranks_joined = 0;
  std::uint32_t ranks_left = 0;
  std::uint32_t rollbacks = 0;
  std::uint64_t blocks_recomputed = 0;
  std::uint64_t blocks_restored = 0;
  std::vector<Rank> members;  ///< The members at the end of the run.
  std::vector<MembershipChange> changes;
};

}  // namespace concerto
