// Where a job keeps the user factors, and what its workers exchange. Every worker derives the same answer.
#pragma once

#include <string>

#include "concerto/config/config.hpp"
#include "concerto/train/shards.hpp"

namespace concerto {

/// Whether the job has replication.control = "auto" and needs no predictor. It then has leases and the layout of the
/// default job. Its level is strong if that layout is partitioned, and relaxed otherwise.
[[nodiscard]] bool level_follows_layout(const Config& config, const TrainOptions& options);

/// Returns the settings that decide the layout of such a job after an operator has relaxed its level.
[[nodiscard]] Config with_replicated_layout(Config config);

/// What must change before users can be partitioned, in words that follow "to partition the users, ". Empty if they
/// can be. replication.layout itself is not looked at.
[[nodiscard]] std::string obstacle_to_partitioning(const Config& config, const TrainOptions& options, Rank founders);

/// The layout, collective, rounds and tiles of a job, without a worker's own place. `lacks_memory`: the replicated
/// layout does not fit on some worker. Error{kUnsupported} if the settings ask for what cannot be done.
/// `gpu_link` is from gpu_link_speed().
[[nodiscard]] ShardedOptions job_layout(const Config& config, const TrainOptions& options, const RowLengths& users,
                                        const RowLengths& items, Rank founders, bool lacks_memory,
                                        double gpu_link = 0.0);

/// One line for the log on the layout and the reason for it. It is empty if there is nothing to explain.
[[nodiscard]] std::string describe_layout(const Config& config, const TrainOptions& options,
                                          const ShardedOptions& layout, const RowLengths& users,
                                          const RowLengths& items, bool lacks_memory, double gpu_link);

}  // namespace concerto
