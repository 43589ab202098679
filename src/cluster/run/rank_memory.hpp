// What host memory a rank of several takes for training beyond what one process does (setup/training_memory.hpp).
#pragma once

#include <cstdint>

#include "concerto/base/ids.hpp"
#include "concerto/compute/backend.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/train/trainer.hpp"

#include "setup/engine.hpp"

namespace concerto {

/// All of it that follows, at most. `ranks`: 0 for a run by one process, which takes nothing more.
[[nodiscard]] std::uint64_t predict_rank_bytes(const Config& config, const MemoryShape& shape, Rank ranks);

/// require_training_memory for one rank of so many, of which `local_ranks` share its machine. Error{kOutOfMemory}.
void require_rank_memory(const Config& config, const TrainOptions& options, const Dataset& data, Engine& engine,
                         Rank ranks, unsigned local_ranks, bool is_elastic = false);

/// What it takes more that members may change, as long as they are so many: saved epochs and replicas (holdings.hpp).
/// A recovery works in the memory of the rows on their way; a share that grows by a loss is not in it.
[[nodiscard]] std::uint64_t predict_elastic_bytes(const Config& config, const MemoryShape& shape, Rank ranks);

/// A rank's share of the entries of both orientations, if shares are equal, with offsets of all rows, and the rows of
/// both tables on their way; for sgd the entries once more, by parts of the items (train/sharded.hpp).
[[nodiscard]] std::uint64_t predict_share_bytes(const MemoryShape& shape, std::uint32_t ranks);

/// And what the asynchronous node takes beyond that: a share of the entries once more while blocks change hands; for
/// sgd a grid's offsets for each step, and sealed and open deltas to the items. Its tables and the states that are kept
/// apart take the place of strong's host copy and rows on their way.
[[nodiscard]] std::uint64_t predict_asynchronous_bytes(const MemoryShape& shape, std::uint32_t ranks);

/// A rank's samples for the consistency index, as many as it may come to hold.
[[nodiscard]] std::uint64_t predict_sampling_bytes(const MemoryShape& shape);

}  // namespace concerto
