// Ranks meet in the store, connect, and become a communicator.
#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/ids.hpp"

#include "base/checksum.hpp"
#include "base/codec/little_endian.hpp"
#include "base/result.hpp"
#include "comm/collectives/host_communicator.hpp"
#include "comm/communicators.hpp"
#include "comm/gloo/gloo_transport.hpp"
#include "comm/gloo/plain_channels.hpp"
#include "comm/rendezvous.hpp"
#include "comm/socket.hpp"
#include "comm/threads.hpp"

namespace concerto {
namespace {

/// Opens the TCP connections that Gloo then uses. Each worker listens on one port. Workers with higher rank numbers
/// connect to it and send their rank number. Each connection is held until the
/// listening worker asks for it.
class PeerConnector {
 public:
  /// Listens at "HOST:PORT". `group` must be the same on all workers, and `stop` interrupts all waits. Throws
  /// Error{kIo} if it cannot listen.
  PeerConnector(const std::string& address, std::uint64_t group, Rank self, std::stop_token stop);
  /// Returns the listening address, with the port that was actually bound.
  [[nodiscard]] std::string address() const { return listener_.address().text(); }

  /// Connects to the lower-numbered worker at `address`. The operating system completes the connection even if that
  /// worker is busy.
  [[nodiscard]] Result<Socket> connect_to(const std::string& address, Deadline deadline) const;
  /// Waits for the connection from the higher-numbered worker `peer`. Connections from unknown clients do not
  /// block the wait.
  [[nodiscard]] Result<Socket> accept_from(Rank peer, Deadline deadline);

 private:
  void read_identification(Socket caller);

  std::uint64_t group_;
  Rank self_;
  std::stop_token stop_;
  Socket listener_;
  std::vector<Socket> unidentified_;  ///< Accepted connections that have not yet identified themselves.
  std::map<Rank, Socket> waiting_;
};

PeerConnector::PeerConnector(const std::string& address, std::uint64_t group, Rank self, std::stop_token stop)
    : group_(group), self_(self), stop_(std::move(stop)) {
  Result<Socket> listener = Socket::listen(address);
  if (!listener) throw Error(ErrorCode::kIo, "cannot listen on this address: " + listener.failure().message, address);
  listener_ = std::move(listener).value();
}

Result<Socket> PeerConnector::connect_to(const std::string& address, Deadline deadline) const {
  Result<Socket> connection = Socket::connect(address, deadline, stop_);
  if (!connection) return connection;
  std::vector<std::byte> name;
  append_numbers(name, group_, self_);
  const Result<void> said = connection.value().write({reinterpret_cast<const char*>(name.data()), name.size()});
  if (!said) return said.failure();
  return connection;
}

void PeerConnector::read_identification(Socket caller) {
  const Result<std::string> name = caller.read(sizeof group_ + sizeof self_, std::chrono::steady_clock::now());
  if (!name) return;
  LittleEndianReader in(std::as_bytes(std::span(name.value())));
  if (in.number<std::uint64_t>() != group_) return;
  waiting_.try_emplace(in.number<Rank>(), std::move(caller));
}

Result<Socket> PeerConnector::accept_from(Rank peer, Deadline deadline) {
  while (!waiting_.contains(peer)) {
    std::vector<const Socket*> sockets;
    sockets.reserve(unidentified_.size() + 1);
    for (const Socket& caller : unidentified_) sockets.push_back(&caller);
    sockets.push_back(&listener_);
    const auto ready = Socket::await_any(sockets, deadline, stop_);
    if (!ready) return Failure{FailureKind::kTimeout, "no incoming connection"};
    if (*ready < unidentified_.size()) {
      std::swap(unidentified_[*ready], unidentified_.back());
      read_identification(std::move(unidentified_.back()));
      unidentified_.pop_back();
      continue;
    }
    Result<Socket> caller = listener_.accept();
    if (!caller) return caller;
    unidentified_.push_back(std::move(caller).value());
  }
  return std::move(waiting_.extract(peer).mapped());
}

/// A worker that was built without Gloo appends this to the address that it announces.
constexpr std::string_view kWithoutGloo = " without Gloo";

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

/// Waits until both ends have reached this connection. The bytes that follow belong to Gloo.
Result<void> greet(const Socket& connection, Deadline deadline, const std::stop_token& stop) {
  if (Result<void> said = connection.write("+"); !said) return said;
  const Result<std::string> heard = connection.read(1, deadline, stop);
  if (!heard) return heard.failure();
  return {};
}

/// All ranks go through their peers in ascending order, which takes twice as many turns as there are ranks. Returns
/// null to all workers if one of them has no Gloo.
Result<std::unique_ptr<Transport>> connect_all(Store& store, Rank rank, Rank size, const GlooOptions& options,
                                               const CommLimits& limits, TransportEvents& events) {
  const std::uint64_t group = checksum(std::as_bytes(std::span(options.prefix)));
  const Formation& formation = options.formation;
  Deadline deadline = std::chrono::steady_clock::now() + limits.arrival + limits.connect;
  const auto reach_limit = std::min(limits.connect, limits.reach);
  const std::string address = gloo_address(options);
  const ReservedPort own_port(address, options.ports);
  PeerConnector introductions(host_and_port(address, own_port.number()), group, rank, formation.stop);
  const std::string mine = fmt::format("{}{}", introductions.address(), has_gloo() ? "" : kWithoutGloo);
  const auto addresses = trade_addresses(store, rank, size, options, mine, deadline);
  if (!addresses) return addresses.failure();
  if (std::ranges::any_of(addresses.value(), [](const std::string& one) { return one.ends_with(kWithoutGloo); })) {
    return std::unique_ptr<Transport>();
  }
  auto transport = GlooTransport::open(rank, size, events);
  deadline = std::min(deadline, std::chrono::steady_clock::now() + limits.connect);
  const PipeSignalBlock block;
  for (Rank peer = 0; peer < size; ++peer) {
    if (peer == rank) continue;
    const Rank lower = std::min(peer, rank);
    const std::string& place = addresses.value()[lower];
    Result<Socket> connection = peer < rank
                                    ? introductions.connect_to(place, std::chrono::steady_clock::now() + reach_limit)
                                    : introductions.accept_from(peer, deadline);
    if (!connection) {
      return not_connected(formation.rank_at(std::max(peer, rank)), formation.rank_at(lower), options.hosts, place,
                           connection.failure().message);
    }
    Result<void> made = greet(connection.value(), deadline, formation.stop);
    if (made) made = transport->adopt(peer, std::move(connection).value());
    if (made) continue;
    const std::string name = rank_name(formation.rank_at(peer), options.hosts);
    return Failure{.kind = made.failure().kind,
                   .message = fmt::format("cannot connect to {}: {}", name, made.failure().message)};
  }
  return std::unique_ptr<Transport>(std::move(transport));
}

}  // namespace

Result<std::unique_ptr<Communicator>> make_gloo_communicator(Store& store, Rank rank, Rank size,
                                                             const GlooOptions& options, const CommLimits& limits) {
  auto communicator = std::make_unique<HostCommunicator>(rank, size, limits, options.formation);
  bool uses_gloo = has_gloo();
  Result<std::unique_ptr<Transport>> transport = std::unique_ptr<Transport>();
  if (size > 1) {
    transport = connect_all(store, rank, size, options, limits, *communicator);
    uses_gloo = !transport || transport.value() != nullptr;
    if (!uses_gloo) transport = connect_plain_channels(store, rank, size, options, limits, *communicator);
    if (!transport) return options.formation.stop.stop_requested() ? called_off() : transport.failure();
  }
  communicator->attach(uses_gloo ? "gloo" : "channel", std::move(transport).value());
  return std::unique_ptr<Communicator>(std::move(communicator));
}

}  // namespace concerto
