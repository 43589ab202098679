// The service that runs the load balancer alongside an asynchronous node (placement = "leased").
#pragma once

#include <memory>

#include "cluster/async/driver/run_service.hpp"

namespace concerto {

[[nodiscard]] std::unique_ptr<RunService> make_lease_service(const ServiceSetup& setup);

}  // namespace concerto
