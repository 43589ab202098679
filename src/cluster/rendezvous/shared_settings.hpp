// The settings that rank 0 has settled, for the workers that cannot derive them from the data alone.
#pragma once

#include <stop_token>
#include <string>

#include "concerto/comm/store.hpp"
#include "concerto/config/config.hpp"

namespace concerto {

/// Called by rank 0 before the rendezvous. If the store fails, the rendezvous reports it.
void share_settings(Store& store, const Config& config);

/// Returns that configuration as JSON, or an empty string if the job fails or cluster.meet_limit_ms passes first.
[[nodiscard]] std::string await_settings(Store& store, const ClusterConfig& cluster, const std::stop_token& stop);

}  // namespace concerto
