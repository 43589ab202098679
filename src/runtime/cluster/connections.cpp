// Gloo, channels, or NCCL.
#include "runtime/cluster/connections.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/comm/communicators.hpp"
#include "concerto/comm/networks.hpp"
#include "concerto/comm/stores.hpp"

namespace concerto {
namespace {

/// The address `by` ports further; the configuration has been checked.
std::string further(const std::string& address, Rank by) {
  const std::size_t colon = address.rfind(':');
  return address.substr(0, colon + 1) + std::to_string(std::stoul(address.substr(colon + 1)) + by);
}

ChannelOptions channel_options(const JobEnvironment& job, const ClusterConfig& cluster, const RankLinks& links,
                               const std::string& prefix, const ReservedPort& reserved) {
  ChannelOptions options;
  options.hosts = links.hosts;
  options.self = {job.job, Role::kRank, job.rank, job.incarnation};
  options.size = job.world_size;
  options.prefix = prefix;
  const std::uint32_t port = cluster.channel_port == 0 ? reserved.number() : cluster.channel_port + job.rank;
  options.listen_address = host_and_port(links.addresses.at(job.rank), port);
  if (!cluster.channel_reached_at.empty()) options.reached_at = further(cluster.channel_reached_at, job.rank);
  return options;
}

}  // namespace

std::uint32_t ports_of_rank(const Config& config) {
  return (config.cluster.collectives == "channel" ? 1U : 2U) + (config.replication.level == "strong" ? 0U : 1U);
}

std::string firewall_remedy(const ClusterConfig& cluster, const RankLinks& links) {
  if (links.hosts.empty()) return "";
  if (cluster.ports.empty()) return "; behind a firewall, open a range of ports and name it in cluster.ports";
  return fmt::format("; all of cluster.ports ({}) must be open between the machines, both ways", cluster.ports);
}

MeshOptions mesh_options(const JobEnvironment& job, const ClusterConfig& cluster, const RankLinks& links,
                         const ReservedPort& port) {
  MeshOptions options;
  options.self = {job.job, Role::kRank, job.rank, job.incarnation};
  options.size = job.world_size;
  options.seed = job.rank;
  const Rank further_by = job.world_size + job.rank;  // the ports before are those of channels
  const std::uint32_t number = cluster.channel_port == 0 ? port.number() : cluster.channel_port + further_by;
  options.listen_address = host_and_port(links.addresses.at(job.rank), number);
  if (!job.store.starts_with("embedded://")) options.store_limit = std::chrono::milliseconds(cluster.store_silence_ms);
  if (!cluster.channel_reached_at.empty()) options.reached_at = further(cluster.channel_reached_at, further_by);
  // An attempt that meets nothing ends early enough to be told of.
  options.connect_limit =
      std::min(store_patience(job.world_size), std::chrono::milliseconds(cluster.meet_limit_ms / 3 + 1));
  return options;
}

std::unique_ptr<Network> make_rank_network(const JobEnvironment& job, const JobStore& meeting_place,
                                           const Config& config, const RankLinks& links) {
  if (config.security.plain_channel) return make_plain_network({job.job, Role::kRank, job.rank, job.incarnation});
  Credentials credentials = meeting_place.credentials();
  credentials.trusted = links.authorities;
  return make_tls_network(credentials, {.handshake = store_patience(job.world_size)});
}

RankConnections::RankConnections(const JobEnvironment& job, const JobStore& meeting_place, const Config& config,
                                 const RankLinks& links, const std::string& prefix) {
  CommLimits limits;
  limits.operation = std::chrono::milliseconds(config.cluster.operation_limit_ms);
  limits.connect = std::chrono::milliseconds(config.cluster.meet_limit_ms);
  Store& store = meeting_place.store();
  const std::optional<PortRange> ports = parse_port_range(config.cluster.ports);
  const auto made = [&] {
    if (links.collectives == "channel") {
      network_ = make_rank_network(job, meeting_place, config, links);
      port_.emplace(links.addresses.at(job.rank), ports);
      return make_channel_communicator(*network_, store, channel_options(job, config.cluster, links, prefix, *port_),
                                       limits);
    }
    if (links.collectives == "nccl") {
      NcclOptions options;
      options.prefix = prefix;
      options.address = links.addresses.at(job.rank);
      options.ring_purpose = Purpose::kItemParts;
      options.ports = ports;
      options.hosts = links.hosts;
      return make_staged_nccl_communicator(store, job.rank, job.world_size, options, limits);
    }
    GlooOptions options;
    options.address = links.addresses.at(job.rank);
    options.prefix = prefix;
    options.ports = ports;
    options.hosts = links.hosts;
    return make_gloo_communicator(store, job.rank, job.world_size, options, limits);
  };
  auto communicator = made();
  if (!communicator) {
    const Failure& failure = communicator.failure();
    const bool is_barred = failure.kind == FailureKind::kUnreachable;
    throw Error(ErrorCode::kIo, failure.message + (is_barred ? firewall_remedy(config.cluster, links) : ""),
                "connecting ranks");
  }
  communicator_ = std::move(communicator).value();
}

}  // namespace concerto
