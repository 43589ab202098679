// Chooses where a job keeps the user factors, and what its workers exchange. Every worker derives the same answer.
#pragma once

#include <string>

#include "concerto/config/config.hpp"

#include "train/shards.hpp"

namespace concerto {

/// Returns whether the job derives its level from its layout instead of predicting costs. That is the case with
/// replication.control = "auto" and a solver whose steps have deadlines (see `has_deadlines`). Such a job takes the
/// same layout as with the default settings, and balances the load by moving blocks. Its level is strong if the layout
/// is partitioned, and relaxed otherwise.
[[nodiscard]] bool level_follows_layout(const Config& config, const TrainOptions& options);

/// Returns `config` with the replicated layout, which a job takes after an operator has relaxed its level.
[[nodiscard]] Config with_replicated_layout(Config config);

/// Returns the settings that must change before users can be partitioned, as a phrase that follows "to partition the
/// users, ". Returns an empty string if there are none. It ignores whether `replication.layout` asks for the replicated
/// layout.
[[nodiscard]] std::string obstacle_to_partitioning(const Config& config, const TrainOptions& options, Rank founders);

/// Chooses the layout, collective, rounds and tiles of a job. The worker's own position is left unset. `lacks_memory`
/// means that the replicated layout does not fit on some worker. `gpu_link` is from `gpu_link_speed()`. Throws
/// Error{kUnsupported} if the settings cannot be satisfied.
[[nodiscard]] ShardedOptions job_layout(const Config& config, const TrainOptions& options, const RowLengths& users,
                                        const RowLengths& items, Rank founders, bool lacks_memory,
                                        double gpu_link = 0.0);

/// Returns a log line that describes the layout and the reason for it, or an empty string if there is nothing to
/// explain.
[[nodiscard]] std::string describe_layout(const Config& config, const TrainOptions& options,
                                          const ShardedOptions& layout, const RowLengths& users,
                                          const RowLengths& items, bool lacks_memory, double gpu_link);

}  // namespace concerto
