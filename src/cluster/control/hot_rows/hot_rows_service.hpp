// Hot rows as a run is configured, and the lags that steps see of them.
#pragma once

#include <array>
#include <memory>

#include "cluster/async/driver/run_service.hpp"

namespace concerto {

/// For plan_blocks().
[[nodiscard]] std::array<HotRows, 2> hot_rows_of(const ReplicationConfig& config);

/// Fills ReplicationFacts::hot_rows. It has no messages, and does nothing where no row is hot.
[[nodiscard]] std::unique_ptr<RunService> make_hot_rows_service(const ServiceSetup& setup);

}  // namespace concerto
