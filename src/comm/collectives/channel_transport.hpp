// The transport over the channels of a mesh.
#pragma once

#include <memory>

#include "base/result.hpp"
#include "comm/channel.hpp"
#include "comm/collectives/transport.hpp"
#include "comm/communicators.hpp"
#include "comm/store.hpp"

namespace concerto {

/// Connects to all other workers, and fails as `make_channel_communicator` does. The first connection of a pair is its
/// only one, so a peer is lost when that connection ends. `network` and `events` must outlive the transport.
[[nodiscard]] Result<std::unique_ptr<Transport>> connect_channels(Network& network, Store& store,
                                                                  const ChannelOptions& options,
                                                                  const CommLimits& limits, TransportEvents& events);

}  // namespace concerto
