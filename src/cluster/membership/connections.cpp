// Gloo, channels, or NCCL.
#include "cluster/membership/connections.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include <fmt/format.h>

#include "cluster/membership/group.hpp"
#include "comm/abandonable_network.hpp"
#include "comm/communicators.hpp"
#include "comm/stores.hpp"
#include "comm/tls/networks.hpp"

namespace concerto {
namespace {

/// The address `by` ports further; the configuration has been checked.
std::string further(const std::string& address, Rank by) {
  const std::size_t colon = address.rfind(':');
  return address.substr(0, colon + 1) + std::to_string(std::stoul(address.substr(colon + 1)) + by);
}

/// Of ChannelOptions or MeshOptions.
template <class Options>
void set_addresses(Options& options, const ClusterConfig& cluster, const std::string& host, const ReservedPort& port,
                   Rank offset) {
  options.listen_address =
      host_and_port(host, cluster.channel_port == 0 ? port.number() : cluster.channel_port + offset);
  if (!cluster.channel_reached_at.empty()) options.reached_at = further(cluster.channel_reached_at, offset);
}

CommLimits comm_limits(const ClusterConfig& cluster, bool is_first) {
  using std::chrono::milliseconds;
  CommLimits limits{milliseconds(cluster.operation_limit_ms), milliseconds(cluster.meet_limit_ms)};
  if (is_first) return limits;
  // Members come when their step or epoch is over, and the group tells of those that never will.
  limits.arrival = std::chrono::hours(24 * 365);
  constexpr milliseconds kTwoAttempts{1'500};  // of the system, to connect
  limits.reach = std::clamp(milliseconds(cluster.dead_after_ms), kTwoAttempts, limits.reach);
  return limits;
}

}  // namespace

std::string firewall_remedy(const ClusterConfig& cluster, const RankLinks& links) {
  if (links.hosts.empty()) return "";
  if (cluster.ports.empty())
    return "; if there is a firewall, open a range of ports and set cluster.ports to that range";
  return fmt::format("; all ports in cluster.ports ({}) must be open between the machines in both directions",
                     cluster.ports);
}

std::vector<RankLife> lives_of(const Roster& roster) {
  std::vector<RankLife> lives;
  lives.reserve(roster.members.size());
  for (const RosterMember& member : roster.members) lives.push_back({member.rank, member.incarnation});
  return lives;
}

std::unique_ptr<Network> make_rank_network(const JobEnvironment& job, const JobStore& meeting_place,
                                           const Config& config) {
  if (config.security.plain_channel) return make_plain_network({job.job, Role::kRank, job.rank, job.incarnation});
  return meeting_place.make_network({.handshake = store_patience(job.world_size)});
}

struct RankConnections::Plan {
  RankLinks links;
  std::string prefix;
  Rank place = 0;
  Rank size = 1;
  CommLimits limits;
  Formation formation;
};

RankConnections::RankConnections(const JobEnvironment& job, const JobStore& meeting_place, const Config& config,
                                 const RankLinks& links, const std::string& prefix) {
  meeting_place.trust(links.authorities);
  if (links.collectives == "channel") network_ = make_rank_network(job, meeting_place, config);
  connect(job, meeting_place.store(), config.cluster,
          {links, prefix, job.rank, job.world_size, comm_limits(config.cluster, true), {}});
}

RankConnections::RankConnections(const Group& group, const Roster& roster, const std::stop_token& stop) {
  const GroupSetup& setup = group.setup();
  Plan plan{.links = group.links(roster),
            .prefix = fmt::format("{}{}", kFormations, roster.formed),
            .place = roster.index_of(setup.job.rank).value(),
            .size = static_cast<Rank>(roster.members.size()),
            .limits = comm_limits(setup.config.cluster, roster.epoch == 1),
            .formation = {lives_of(roster), stop}};
  plan.limits.last_progress = [&group] { return group.last_progress(); };
  if (plan.links.collectives == "channel") network_ = std::make_unique<AbandonableNetwork>(group.make_network(), stop);
  connect(setup.job, setup.meeting_place.store(), setup.config.cluster, plan);
  if (!has_gloo() && plan.links.collectives != "channel" && plan.size > 1) {
    setup.log.info("this build has no Gloo, so the workers use unencrypted channels in its place");
  }
  if (!nccl_failure_.empty() && plan.place == 0) {
    setup.log.warn(
        fmt::format("NCCL could not connect the workers, so they use TCP, which is slower: {}; set "
                    "NCCL_DEBUG=INFO for details",
                    nccl_failure_));
  }
}

void RankConnections::connect(const JobEnvironment& job, Store& store, const ClusterConfig& cluster, const Plan& plan) {
  const RankLinks& links = plan.links;
  const std::string& address = links.addresses.at(job.rank);
  const std::optional<PortRange> ports = parse_port_range(cluster.ports);
  const auto of_plan = [&](auto options) {
    options.prefix = plan.prefix;
    options.hosts = links.hosts;
    options.formation = plan.formation;
    return options;
  };
  const auto made = [&]() -> Result<std::unique_ptr<Communicator>> {
    if (links.collectives == "channel") {
      ChannelOptions options = of_plan(ChannelOptions());
      options.self = {job.job, Role::kRank, job.rank, job.incarnation};
      options.size = plan.size;
      set_addresses(options, cluster, address, port_.emplace(address, ports), job.rank);
      return make_channel_communicator(*network_, store, options, plan.limits);
    }
    if (links.collectives == "nccl") {
      NcclOptions options = of_plan(NcclOptions{});
      options.address = address;
      options.ports = ports;
      const auto connect_nccl = [&](const Formation& formation) {
        options.formation = formation;
        return make_nccl_communicator(store, plan.place, plan.size, options, plan.limits);
      };
      auto outcome = nccl_attempt_.emplace(plan.formation)
                         .run(store, plan.place, plan.size, plan.prefix, plan.limits, connect_nccl);
      if (!outcome) return outcome.failure();
      if (outcome.value().communicator) return std::move(outcome.value().communicator);
      Failure& failure = outcome.value().failure;
      if (cluster.collectives != "auto") {
        failure.message +=
            R"(; set cluster.collectives = "gloo" to train without NCCL, or NCCL_DEBUG=INFO for details)";
        return failure;
      }
      nccl_failure_ = failure.message;
    }
    GlooOptions options = of_plan(GlooOptions{});
    options.address = address;
    options.ports = ports;
    return make_gloo_communicator(store, plan.place, plan.size, options, plan.limits);
  };
  auto communicator = made();
  if (!communicator) {
    const Failure& failure = communicator.failure();
    const bool is_barred = failure.kind == FailureKind::kUnreachable;
    throw NotConnected(failure.kind, failure.message + (is_barred ? firewall_remedy(cluster, links) : ""));
  }
  communicator_ = std::move(communicator).value();
}

}  // namespace concerto
