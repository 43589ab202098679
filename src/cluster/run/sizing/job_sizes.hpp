// Predicts a worker's disk usage and network traffic from the dimensions of the data and the model.
#pragma once

#include <cstdint>
#include <optional>

#include "cluster/run/sizing/rank_memory.hpp"

namespace concerto {

/// Returns the bytes of prepared data that a worker stores if it shares its disk with no other worker, not counting the
/// ids.
[[nodiscard]] std::uint64_t predict_stored_bytes(const WorkerMemory& job, Rank workers);

/// Returns the bytes that a worker sends per epoch. Returns nullopt for SGD.
[[nodiscard]] std::optional<std::uint64_t> predict_sent_bytes(const WorkerMemory& job, const ShardedOptions& layout);

}  // namespace concerto
