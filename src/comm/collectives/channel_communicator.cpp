// Ranks meet in a mesh and become a communicator.
#include <algorithm>
#include <chrono>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "comm/collectives/channel_transport.hpp"
#include "comm/collectives/scheduled_communicator.hpp"
#include "comm/communicators.hpp"
#include "comm/stores.hpp"

namespace concerto {
namespace {

std::vector<RankLife> members_of(const ChannelOptions& options) {
  std::vector<RankLife> members = options.formation.members;
  for (auto rank = static_cast<Rank>(members.size()); rank < options.size; ++rank) members.push_back({rank, 0});
  return members;
}

}  // namespace

Result<std::unique_ptr<Transport>> connect_channels(Network& network, Store& store, const ChannelOptions& options,
                                                    const CommLimits& limits) {
  if (options.size == 1) return no_transport();
  const Deadline deadline = std::chrono::steady_clock::now() + limits.arrival + limits.connect;
  const std::vector<RankLife> members = members_of(options);
  MeshOptions mesh;
  mesh.self = options.self;
  mesh.size = std::ranges::max(members, {}, &RankLife::rank).rank + 1;
  mesh.peers = members;
  mesh.stop = options.formation.stop;
  mesh.listen_address = options.listen_address;
  mesh.reached_at = options.reached_at;
  mesh.prefix = options.prefix;
  mesh.seed = checksum(std::as_bytes(std::span(options.prefix)));
  mesh.connect_limit = store_patience(options.size);  // all come to rank 0 at once, as they do to a store
  mesh.store_limit = limits.connect;
  auto opened = ChannelTransport::open(network, store, mesh);
  if (const Result<void> met = opened->await_all(deadline, options.hosts); !met) return met.failure();
  return std::unique_ptr<Transport>(std::move(opened));
}

Result<std::unique_ptr<Communicator>> make_channel_communicator(Network& network, Store& store,
                                                                const ChannelOptions& options,
                                                                const CommLimits& limits) {
  const std::vector<RankLife> members = members_of(options);
  const auto place =
      static_cast<Rank>(std::ranges::find(members, options.self.index, &RankLife::rank) - members.begin());
  CONCERTO_CHECK(options.self.role == Role::kRank && place < options.size, "a rank outside its group");
  const std::uint64_t group = checksum(std::as_bytes(std::span(options.prefix)));
  auto transport = connect_channels(network, store, options, limits);
  if (!transport) return transport.failure();
  return std::unique_ptr<Communicator>(std::make_unique<ScheduledCommunicator>(
      "channel", place, options.size, group, std::move(transport).value(), limits, options.formation));
}

}  // namespace concerto
