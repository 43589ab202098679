// Serves the blocks that an asynchronous worker owns to readers of the running job. Rows are copied when they are
// requested. They are sent once their version of the block, or a later one, has enough replicas to be stable.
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
