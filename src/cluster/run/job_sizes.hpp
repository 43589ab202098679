// The disk space and the traffic of a job's worker, predicted from shapes alone.
#pragma once

#include <cstdint>
#include <optional>

#include "cluster/run/rank_memory.hpp"

namespace concerto {

/// Returns the prepared data that a worker keeps if it shares its disk with no other, without the ids.
[[nodiscard]] std::uint64_t predict_stored_bytes(const WorkerMemory& job, Rank workers);

/// Returns what a worker sends in an epoch. There is no prediction for SGD and for asynchronous training.
[[nodiscard]] std::optional<std::uint64_t> predict_sent_bytes(const WorkerMemory& job, const ShardedOptions& layout);

}  // namespace concerto
