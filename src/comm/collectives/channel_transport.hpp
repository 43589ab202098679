// Messages of schedules over the connections of a mesh.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "comm/channel.hpp"
#include "comm/collectives/transport.hpp"
#include "comm/communicators.hpp"
#include "comm/mesh/mesh.hpp"
#include "comm/rendezvous.hpp"
#include "comm/store.hpp"

namespace concerto {

/// The first connection of each pair is the only one: when it ends the peer is lost.
class ChannelTransport : public Transport {
 public:
  /// `network` and `store` outlive it. As make_mesh; `options.peers` are all members, by place.
  [[nodiscard]] static std::unique_ptr<ChannelTransport> open(Network& network, Store& store,
                                                              const MeshOptions& options);
  /// Until there is a connection with every other rank. kTimeout names those that have not come; kUnreachable, within
  /// seconds, the port that cannot be reached and its machine among `hosts`; kAborted at the options' stop.
  /// After a success, the store is no longer used.
  [[nodiscard]] virtual Result<void> await_all(Deadline deadline, const std::vector<std::string>& hosts) = 0;
};

/// Returns the transport of make_channel_communicator, once it is connected to all workers.
[[nodiscard]] Result<std::unique_ptr<Transport>> connect_channels(Network& network, Store& store,
                                                                  const ChannelOptions& options,
                                                                  const CommLimits& limits);

}  // namespace concerto
