// Serves the blocks that an asynchronous worker owns to readers of the running job. Rows are copied when they are
// requested, and are sent once that version or a later one is stable.
#pragma once

#include <cstdint>
#include <memory>

#include "cluster/async/driver/run_service.hpp"
#include "cluster/reads/replica_server.hpp"

namespace concerto {

/// Creates the service. `start` is as in `BlockStamp`. `server` must outlive the service.
[[nodiscard]] std::unique_ptr<RunService> make_read_service(const ServiceSetup& setup, ReplicaServer& server,
                                                            std::uint32_t start);

}  // namespace concerto
