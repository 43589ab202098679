// The transport that takes the place of Gloo if a worker was built without it.
#pragma once

#include <memory>

#include "comm/collectives/transport.hpp"
#include "comm/communicators.hpp"

namespace concerto {

/// Connects all workers through unencrypted channels, which listen at the address and ports of `options`. Fails as
/// make_channel_communicator does.
[[nodiscard]] Result<std::unique_ptr<Transport>> connect_plain_channels(Store& store, Rank place, Rank size,
                                                                        const GlooOptions& options,
                                                                        const CommLimits& limits,
                                                                        TransportEvents& events);

}  // namespace concerto
