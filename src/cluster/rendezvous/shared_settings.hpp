// The settings that rank 0 has settled, for the workers that cannot derive them from the data alone.
#pragma once

#include <stop_token>
#include <string>

#include "concerto/comm/store.hpp"
#include "concerto/config/config.hpp"

namespace concerto {

/// Rank 0 calls these two before the rendezvous, which reports it if the store has failed. The first tells the others
/// to wait without a time limit while it compares the losses.
void announce_comparison(Store& store, const ClusterConfig& cluster);
void share_settings(Store& store, const Config& config, bool began_warm);

/// Returns that configuration as JSON, or an empty string if the job fails, a stop is requested, or rank 0 says nothing
/// within cluster.meet_limit_ms.
[[nodiscard]] std::string await_settings(Store& store, const ClusterConfig& cluster, const std::stop_token& stop);

}  // namespace concerto
