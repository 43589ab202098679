// A channel transport that owns its network and its port.
#include "comm/gloo/plain_channels.hpp"

#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "base/checksum.hpp"
#include "comm/abandonable_network.hpp"
#include "comm/collectives/channel_transport.hpp"
#include "comm/tls/networks.hpp"

namespace concerto {
namespace {

struct PlainChannels final : Transport {
  PlainChannels(const Identity& self, const std::string& address, const GlooOptions& options)
      : port(address, options.ports), network(make_plain_network(self), options.formation.stop) {}

  void send(std::vector<TransportMessage> messages) override { channels->send(std::move(messages)); }
  void close() noexcept override { channels->close(); }

  ReservedPort port;
  AbandonableNetwork network;
  std::unique_ptr<Transport> channels;
};

}  // namespace

Result<std::unique_ptr<Transport>> connect_plain_channels(Store& store, Rank place, Rank size,
                                                          const GlooOptions& options, const CommLimits& limits,
                                                          TransportEvents& events) {
  const Formation& formation = options.formation;
  const std::string address = gloo_address(options);
  ChannelOptions wanted;
  // Deriving the job name from the group's prefix rejects a late connection from an earlier group that used the same
  // port.
  wanted.self = {.job = fmt::format("{:x}", checksum(std::as_bytes(std::span(options.prefix)))),
                 .role = Role::kRank,
                 .index = formation.rank_at(place),
                 .incarnation = place < formation.members.size() ? formation.members[place].incarnation : 0};
  auto transport = std::make_unique<PlainChannels>(wanted.self, address, options);
  wanted.size = size;
  wanted.listen_address = host_and_port(address, transport->port.number());
  wanted.prefix = options.prefix + "/channels";
  wanted.hosts = options.hosts;
  wanted.formation = formation;
  auto channels = connect_channels(transport->network, store, wanted, limits, events);
  if (!channels) return channels.failure();
  transport->channels = std::move(channels).value();
  return std::unique_ptr<Transport>(std::move(transport));
}

}  // namespace concerto
