// Places by the kernel's own identifiers; decisions by addresses.
#include "cluster/rendezvous/fabric.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <numeric>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "base/system/machine_name.hpp"
#include "comm/communicators.hpp"
#include "comm/nccl/nvlink.hpp"
#include "comm/ports.hpp"

namespace concerto {
namespace {

/// Names repeat, in containers above all; these do not.
std::string network_of_this_process() {
  std::string boot;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> boot;
  std::error_code error;
  const auto space = std::filesystem::read_symlink("/proc/self/ns/net", error);
  return boot.empty() || error ? machine_name() : boot + " " + space.string();
}

bool is_vacant(const RankPlace& place) {
  return place == RankPlace{};
}

}  // namespace

bool is_one_network(const std::vector<RankPlace>& places) {
  return std::ranges::all_of(
      places, [&](const RankPlace& place) { return place.network == places.front().network || is_vacant(place); });
}

bool is_loopback(const std::string& address) {
  return address.starts_with("127.") || address == "::1";
}

RankPlace place_of_this_process(const ClusterConfig& cluster) {
  RankPlace place{machine_name(), network_of_this_process(), "", "", "", ""};
  try {
    place.address = gloo_address({cluster.network_interface, "", ""});
  } catch (const Error& error) {
    place.why = error.what();
  }
  return place;
}

void find_way_to_store(RankPlace& place, const ClusterConfig& cluster, const std::string& store) {
  const std::size_t scheme = store.find("://");
  if (!cluster.network_interface.empty() || scheme == std::string::npos) return;
  const std::string hosts = store.substr(scheme + 3);
  const std::optional<Route> route = route_to(hosts.substr(0, hosts.find(',')));
  if (!route || is_loopback(route->from)) return;
  if (store.starts_with("embedded")) place.store_at = route->to;
  if (!place.address.empty() && !is_loopback(place.address)) return;
  place.address = route->from;
  place.why.clear();
}

void find_device(RankPlace& place, const ClusterConfig& cluster, bool computes_on_gpu) {
  place.uses_gpu = computes_on_gpu;
  if (cluster.collectives == "gloo" || cluster.collectives == "channel") {
    place.no_device = "NCCL was not requested";
  } else if (!computes_on_gpu) {
    place.no_device = "the worker does not use a GPU";
  } else {
    try {
      place.device = nccl_device_place({});
    } catch (const Error& error) {
      place.no_device = error.message();
    }
  }
}

CollectivesChoice choose_collectives(const ClusterConfig& cluster, const std::vector<RankPlace>& places) {
  if (cluster.collectives == "gloo") return {"gloo", ""};
  const bool is_asked_for = cluster.collectives == "nccl";
  const std::string where = R"(cluster.collectives = "nccl")";
  std::map<std::pair<std::string, std::string>, std::size_t> users;
  for (std::size_t rank = 0; rank < places.size(); ++rank) {
    const RankPlace& place = places[rank];
    if (is_vacant(place)) continue;
    if (place.device.empty()) {
      const std::string why = fmt::format("rank {} on {}: {}", rank, place.host, place.no_device);
      if (is_asked_for)
        throw Error(ErrorCode::kUnsupported, why + R"(; set it to "auto" to train without NCCL)", where);
      return {"gloo", why};
    }
    const auto [other, is_first] = users.try_emplace({place.network, place.device}, rank);
    if (is_first) continue;
    const std::string why =
        fmt::format("ranks {} and {} on {} share the GPU at {}, but NCCL requires a separate GPU for each worker",
                    other->second, rank, place.host, place.device);
    if (is_asked_for) throw Error(ErrorCode::kBadInput, why, where);
    return {"gloo", why};
  }
  return {"nccl", ""};
}

std::vector<std::string> addresses_used(const std::vector<RankPlace>& places, const ClusterConfig& cluster) {
  const bool is_local = is_one_network(places);
  const auto guest = std::ranges::find_if(places, [](const RankPlace& place) { return !place.store_at.empty(); });
  std::vector<std::string> addresses;
  for (std::size_t rank = 0; rank < places.size(); ++rank) {
    const RankPlace& place = places[rank];
    if (is_vacant(place)) {
      addresses.emplace_back();
      continue;
    }
    if (is_local && cluster.network_interface.empty()) {
      addresses.emplace_back("127.0.0.1");
      continue;
    }
    const bool is_beside_store = guest != places.end() && place.network == places.front().network;
    if (is_beside_store && (place.address.empty() || is_loopback(place.address))) {
      addresses.push_back(guest->store_at);
      continue;
    }
    if (place.address.empty()) {
      throw Error(ErrorCode::kBadInput, fmt::format("rank {} on {}: {}", rank, place.host, place.why),
                  "cluster.network_interface");
    }
    if (!is_local && is_loopback(place.address)) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("rank {} would listen on {} (resolved from the host name {}), which other machines "
                              "cannot reach; specify the interface of a network that all machines share",
                              rank, place.address, place.host),
                  "cluster.network_interface");
    }
    addresses.push_back(place.address);
  }
  return addresses;
}

std::vector<std::string> links_between_machines(const std::vector<RankPlace>& places,
                                                const std::vector<std::string>& addresses) {
  std::set<std::string> links;
  for (std::size_t a = 0; a < places.size(); ++a) {
    if (is_vacant(places[a])) continue;
    for (std::size_t b = a + 1; b < places.size(); ++b) {
      // Within a network namespace the kernel delivers to own addresses without any interface.
      if (places[a].network == places[b].network || is_vacant(places[b])) continue;
      links.insert(fmt::format("{} - {}", std::min(addresses[a], addresses[b]), std::max(addresses[a], addresses[b])));
    }
  }
  return {links.begin(), links.end()};
}

bool must_encrypt(const std::vector<RankPlace>& places, const SecurityConfig& security) {
  return !security.trusted_fabric && !is_one_network(places);
}

CollectivesChoice choose_encrypted_collectives(const Config& config, const std::vector<RankPlace>& places) {
  CollectivesChoice choice{config.cluster.collectives, ""};
  if (choice.name == "auto") {
    choice = choose_collectives(config.cluster, places);
    // Channels cost little more than Gloo. Unlike NCCL, they pass through the host, so only the user may give NCCL up.
    if (choice.name == "gloo") choice.name = "channel";
  }
  std::vector<std::string_view> remedies;
  if (config.security.plain_channel) remedies.emplace_back("security.plain_channel = false");
  if (choice.name != "channel") remedies.emplace_back(R"(cluster.collectives = "channel")");
  if (remedies.empty()) return choice;
  throw Error(ErrorCode::kBadInput,
              fmt::format("{} would send ids and factors unencrypted between machines; set {} to use TLS, or "
                          "security.trusted_fabric = true if the network is trusted",
                          choice.name, fmt::join(remedies, " and ")),
              config.security.plain_channel ? "security.plain_channel" : "cluster.collectives");
}

std::string describe_transport(const RankLinks& links, std::string_view connected, bool is_relaxed) {
  if (connected == "nccl") {
    return is_relaxed ? "TCP (not NCCL: the relaxed levels send factors from host memory)" : "nccl";
  }
  const std::string why = links.collectives == "nccl" ? "it could not connect" : links.why_not_nccl;
  return fmt::format("{}{}", connected, why.empty() ? "" : fmt::format(" (not NCCL: {})", why));
}

double gpu_link_speed(const RankLinks& links, std::string_view connected) {
  constexpr double kThroughHosts = 1e9;
  constexpr double kNetwork = 5e9;
  constexpr double kPcie = 12e9;
  constexpr double kNvlink = 150e9;
  if (!links.are_all_on_gpus) return 0.0;
  if (connected != "nccl") return kThroughHosts;
  if (!links.hosts.empty()) return kNetwork;
  return lacks_nvlink(links.devices) ? kPcie : kNvlink;
}

RankLinks choose_links(const std::vector<RankPlace>& places, const Config& config) {
  std::vector<Rank> all(places.size());
  std::iota(all.begin(), all.end(), Rank{0});
  return choose_links(places, all, config);
}

RankLinks choose_links(const std::vector<RankPlace>& places, const std::vector<Rank>& members, const Config& config) {
  std::vector<RankPlace> present(places.size());
  for (const Rank rank : members) present.at(rank) = places.at(rank);
  RankLinks links{config.cluster.collectives, addresses_used(places, config.cluster), {}, ""};
  if (!is_one_network(places)) {
    for (const RankPlace& place : places) links.hosts.push_back(place.host);
  }
  for (const RankPlace& place : present) {
    if (!place.authority.empty()) links.authorities.push_back(place.authority);
  }
  links.are_all_on_gpus = std::ranges::all_of(members, [&](Rank rank) { return places[rank].uses_gpu; });
  for (const Rank rank : members) links.devices.push_back(places[rank].device);
  CollectivesChoice choice{links.collectives, ""};
  if (must_encrypt(places, config.security)) {
    // Lost workers count here, so that a loss can neither turn encryption off nor lead to a refusal.
    choice = choose_encrypted_collectives(config, places);
  } else if (choice.name != "channel") {
    choice = choose_collectives(config.cluster, present);
  }
  links.collectives = std::move(choice.name);
  links.why_not_nccl = std::move(choice.why);
  if (links.collectives != "channel" || config.security.plain_channel)
    links.in_the_clear = links_between_machines(present, links.addresses);
  return links;
}

}  // namespace concerto
