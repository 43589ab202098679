// A connecting worker sends its group, its rank number and the index of the connection in one write.
#include "comm/gloo/peer_connector.hpp"

#include <chrono>
#include <cstddef>
#include <span>
#include <utility>

#include "concerto/base/error.hpp"

#include "base/codec/little_endian.hpp"

namespace concerto {

PeerConnector::PeerConnector(const std::string& address, std::uint64_t group, Rank self, std::stop_token stop)
    : group_(group), self_(self), stop_(std::move(stop)) {
  Result<Socket> listener = Socket::listen(address);
  if (!listener) throw Error(ErrorCode::kIo, "cannot listen on this address: " + listener.failure().message, address);
  listener_ = std::move(listener).value();
}

Result<Socket> PeerConnector::connect_to(const std::string& address, std::uint8_t way, Deadline deadline) const {
  Result<Socket> connection = Socket::connect(address, deadline, stop_);
  if (!connection) return connection;
  std::vector<std::byte> name;
  append_numbers(name, group_, self_, way);
  const Result<void> said = connection.value().write({reinterpret_cast<const char*>(name.data()), name.size()});
  if (!said) return said.failure();
  return connection;
}

void PeerConnector::read_identification(Socket caller) {
  const Result<std::string> name = caller.read(sizeof group_ + sizeof self_ + 1, std::chrono::steady_clock::now());
  if (!name) return;
  LittleEndianReader in(std::as_bytes(std::span(name.value())));
  if (in.number<std::uint64_t>() != group_) return;
  const auto peer = in.number<Rank>();
  waiting_.try_emplace({peer, in.number<std::uint8_t>()}, std::move(caller));
}

Result<Socket> PeerConnector::accept_from(Rank peer, std::uint8_t way, Deadline deadline) {
  while (!waiting_.contains({peer, way})) {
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
  return std::move(waiting_.extract({peer, way}).mapped());
}

}  // namespace concerto
