// What readers get of an asynchronous node: the states of the blocks that it owns. Rows are copied when they are asked
// for, and sent once that version, or a later one, is stable.
#pragma once

#include <cstdint>
#include <memory>

#include "cluster/async/driver/run_service.hpp"
#include "cluster/reads/replica_server.hpp"

namespace concerto {

/// `start` as in BlockStamp. `server` outlives the service.
[[nodiscard]] std::unique_ptr<RunService> make_read_service(const ServiceSetup& setup, ReplicaServer& server,
                                                            std::uint32_t start);

}  // namespace concerto
