// Derives from the settings and the degrees of the rows how a job divides its factors, and which rows are wide.
#pragma once

#include <string>

#include "concerto/config/config.hpp"

#include "cluster/run/sizing/traffic.hpp"
#include "train/shards.hpp"

namespace concerto {

/// Returns the settings that must change before the factors can be partitioned, as a phrase that follows "to partition
/// the factors, ". Returns an empty string if there are none. It ignores whether `replication.layout` asks for the
/// replicated layout.
[[nodiscard]] std::string obstacle_to_partitioning(const Config& config, const TrainOptions& options);

/// How much speed a job gives up to save memory. At 0, none. At 1, GPUs work in smaller tiles and batches. From 2 on,
/// the mirrors are also fetched in 2^thrift rounds.
using Thrift = std::uint32_t;
inline constexpr Thrift kMostThrift = 6;

/// Chooses the threshold for wide rows, and the rounds and tiles of a job. The worker's own position is left unset.
/// `gpu_link` is from `gpu_link_speed()`. Throws Error{kUnsupported} if the settings cannot be satisfied.
[[nodiscard]] ShardedOptions job_layout(const Config& config, const TrainOptions& options, const JobShape& shape,
                                        Rank founders, Thrift thrift = 0, double gpu_link = 0.0);

/// Returns a log line that describes the layout, or an empty string if there is nothing to explain.
[[nodiscard]] std::string describe_layout(const TrainOptions& options, const ShardedOptions& layout,
                                          const JobShape& shape);

}  // namespace concerto
