// The round that ends an iteration at a relaxed level. Its pieces carry each worker's part of the loss. With SGD, they
// also take replicas of the home side to the worker's successors.
#pragma once

#include <span>
#include <vector>

#include "cluster/recovery/holdings.hpp"
#include "cluster/relaxed/piece.hpp"
#include "train/training_run.hpp"

namespace concerto {

/// `sums` is empty if this worker has measured nothing. `successors` are distances along the ring of workers.
[[nodiscard]] std::vector<Piece> make_tallies(const ShardedOptions& sharding, const Exchange& sums,
                                              const BlockParcel& replicas, std::span<const Rank> successors);
/// Stores the replicas of all tallies, however late. Returns whether the current ones have completed `sums`.
bool take_tallies(TrainingRun& run, std::span<const Piece> pieces, const Exchange& sums);

}  // namespace concerto
