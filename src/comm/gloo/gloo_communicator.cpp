// Ranks meet in the store, connect, and become a communicator.
#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/check.hpp"
#include "concerto/base/checksum.hpp"
#include "concerto/comm/communicators.hpp"

#include "comm/collectives/scheduled_communicator.hpp"
#include "comm/gloo/gloo_transport.hpp"
#include "comm/gloo/introductions.hpp"
#include "comm/rendezvous.hpp"
#include "comm/threads.hpp"

namespace concerto {
namespace {

/// Where each rank is called, once all have said it as "SIZE HOST:PORT".
Result<std::vector<std::string>> trade_addresses(Store& store, Rank rank, Rank size, const GlooOptions& options,
                                                 const std::string& mine, Deadline deadline) {
  const std::string of_size = fmt::format("{} ", size);
  const Formation& formation = options.formation;
  const Result<void> said = announce(store, rank, options.prefix, of_size + mine, deadline, formation);
  if (!said) return said.failure();
  Result<std::vector<std::string>> all = await_announcements(store, size, options.prefix, deadline, formation);
  for (Rank peer = 0; all && peer < size; ++peer) {
    if (!all.value()[peer].starts_with(of_size)) {
      return Failure{FailureKind::kCorrupt,
                     fmt::format("rank {} announced an address that is not valid for a group of {} workers",
                                 formation.rank_at(peer), size)};
    }
    all.value()[peer].erase(0, of_size.size());
  }
  return all;
}

/// All ranks go through their peers in ascending order, which takes twice as many turns as there are ranks.
Result<std::unique_ptr<Transport>> connect_all(Store& store, Rank rank, Rank size, std::uint64_t group,
                                               const GlooOptions& options, const CommLimits& limits) {
  const Formation& formation = options.formation;
  Deadline deadline = std::chrono::steady_clock::now() + limits.arrival + limits.connect;
  const auto reach_limit = std::min(limits.connect, limits.reach);
  const std::string address = gloo_address(options);
  const ReservedPort own_port(address, options.ports);
  const ReservedPort gloo_port(address, options.ports);
  auto transport = GlooTransport::open(rank, size, address, gloo_port.number(), reach_limit);
  Introductions introductions(host_and_port(address, own_port.number()), group, rank, formation.stop);
  const auto addresses = trade_addresses(store, rank, size, options, introductions.address(), deadline);
  if (!addresses) return addresses.failure();
  deadline = std::min(deadline, std::chrono::steady_clock::now() + limits.connect);
  const PipeSignalBlock block;
  for (Rank peer = 0; peer < size; ++peer) {
    if (peer == rank) continue;
    const Rank lower = std::min(peer, rank);
    const std::string& place = addresses.value()[lower];
    const Result<Socket> introduced = peer < rank
                                          ? introductions.call(place, std::chrono::steady_clock::now() + reach_limit)
                                          : introductions.await(peer, deadline);
    if (!introduced) {
      return not_connected(formation.rank_at(std::max(peer, rank)), formation.rank_at(lower), options.hosts, place,
                           introduced.failure().message);
    }
    if (const auto made = transport->connect(peer, introduced.value(), options, deadline); !made) {
      return made.failure();
    }
  }
  return std::unique_ptr<Transport>(std::move(transport));
}

}  // namespace

Result<std::unique_ptr<Communicator>> make_gloo_communicator(Store& store, Rank rank, Rank size,
                                                             const GlooOptions& options, const CommLimits& limits) {
  CONCERTO_CHECK(rank < size, "a rank outside its group");
  const std::uint64_t group = checksum(std::as_bytes(std::span(options.prefix)));
  std::unique_ptr<Transport> transport = no_transport();
  if (size > 1) {
    auto connected = connect_all(store, rank, size, group, options, limits);
    if (!connected) return options.formation.stop.stop_requested() ? called_off() : connected.failure();
    transport = std::move(connected).value();
  }
  return std::unique_ptr<Communicator>(std::make_unique<ScheduledCommunicator>(
      "gloo", rank, size, group, std::move(transport), limits, options.formation));
}

}  // namespace concerto
