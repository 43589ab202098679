// Reads the configuration of hot (popular) rows, and measures how stale these rows are when steps read them.
#pragma once

#include <array>
#include <memory>

#include "cluster/async/driver/run_service.hpp"

namespace concerto {

/// Returns the hot row settings of both matrices, as `plan_blocks()` expects them.
[[nodiscard]] std::array<HotRows, 2> configured_hot_rows(const ReplicationConfig& config);

/// Creates the service that fills in `ReplicationFacts::hot_rows`. It sends no messages during training, and does
/// nothing if no row is hot.
[[nodiscard]] std::unique_ptr<RunService> make_hot_rows_service(const ServiceSetup& setup);

}  // namespace concerto
