// Implements `Socket` with non-blocking sockets and poll.
#include "comm/socket.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <system_error>

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/eventfd.h>

#include "comm/ports.hpp"

namespace concerto {
namespace {

Failure socket_failure(int number = errno) {
  return {FailureKind::kUnreachable, std::generic_category().message(number)};
}

bool poll_until(std::vector<pollfd>& waits, Deadline deadline, const std::stop_token& stop) {
  constexpr std::chrono::milliseconds kLongestPoll = std::chrono::hours(1);
  const Descriptor bell(::eventfd(0, EFD_CLOEXEC));  // If this fails, poll ignores the negative descriptor.
  waits.push_back({bell.get(), POLLIN, 0});
  const std::stop_callback ring(stop, [&bell] { (void)::eventfd_write(bell.get(), 1); });
  bool is_ready = false;
  for (int left = 1; !is_ready && left > 0;) {
    left = static_cast<int>(std::min(time_until(deadline), kLongestPoll).count());
    is_ready = ::poll(waits.data(), waits.size(), left) > 0;
  }
  waits.pop_back();
  return is_ready && !stop.stop_requested();
}

void enable_socket_option(const Socket& socket, int level, int option) {
  const int on = 1;
  (void)::setsockopt(socket.descriptor(), level, option, &on, sizeof on);
}

}  // namespace

std::optional<SocketAddress> SocketAddress::resolve(const std::string& address) {
  const std::size_t colon = address.rfind(':');
  if (colon == std::string::npos) return std::nullopt;
  std::string name = address.substr(0, colon);
  if (name.starts_with('[') && name.ends_with(']')) name = name.substr(1, name.size() - 2);
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV;
  addrinfo* found = nullptr;
  if (::getaddrinfo(name.c_str(), address.substr(colon + 1).c_str(), &hints, &found) != 0) return std::nullopt;
  SocketAddress resolved;
  resolved.size = found->ai_addrlen;
  std::memcpy(&resolved.storage, found->ai_addr, found->ai_addrlen);
  ::freeaddrinfo(found);
  return resolved;
}

std::string SocketAddress::host() const {
  std::array<char, NI_MAXHOST> number{};
  (void)::getnameinfo(get(), size, number.data(), number.size(), nullptr, 0, NI_NUMERICHOST);
  return number.data();
}

std::string SocketAddress::text() const {
  sockaddr_in begin{};  // IPv4 and IPv6 addresses have the port at the same offset.
  std::memcpy(&begin, &storage, sizeof begin);
  return host_and_port(host(), ntohs(begin.sin_port));
}

Socket::Socket(int family, int type) : descriptor_(::socket(family, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)) {}

Result<Socket> Socket::listen(const std::string& address) {
  const auto place = SocketAddress::resolve(address);
  if (!place) return socket_failure(EADDRNOTAVAIL);
  Socket socket(place->storage.ss_family, SOCK_STREAM);
  if (!socket.descriptor_) return socket_failure();
  enable_socket_option(socket, SOL_SOCKET, SO_REUSEADDR);
  enable_socket_option(socket, IPPROTO_TCP, TCP_NODELAY);
  if (::bind(socket.descriptor(), place->get(), place->size) != 0 || ::listen(socket.descriptor(), SOMAXCONN) != 0) {
    return socket_failure();
  }
  return socket;
}

Result<Socket> Socket::connect(const std::string& address, Deadline deadline, const std::stop_token& stop) {
  const auto place = SocketAddress::resolve(address);
  if (!place) return socket_failure(EADDRNOTAVAIL);
  Socket socket(place->storage.ss_family, SOCK_STREAM);
  if (!socket.descriptor_) return socket_failure();
  enable_socket_option(socket, IPPROTO_TCP, TCP_NODELAY);
  if (::connect(socket.descriptor(), place->get(), place->size) != 0 && errno != EINPROGRESS) return socket_failure();
  std::vector waits{pollfd{socket.descriptor(), POLLOUT, 0}};
  if (!poll_until(waits, deadline, stop)) return Failure{FailureKind::kTimeout, "no answer"};
  int error = 0;
  socklen_t size = sizeof error;
  if (::getsockopt(socket.descriptor(), SOL_SOCKET, SO_ERROR, &error, &size) != 0) return socket_failure();
  if (error != 0) return socket_failure(error);
  return socket;
}

std::optional<std::size_t> Socket::await_any(const std::vector<const Socket*>& sockets, Deadline deadline,
                                             const std::stop_token& stop) {
  std::vector<pollfd> waits;
  waits.reserve(sockets.size());
  for (const Socket* socket : sockets) waits.push_back({socket->descriptor(), POLLIN, 0});
  if (!poll_until(waits, deadline, stop)) return std::nullopt;
  const auto ready = std::ranges::find_if(waits, [](const pollfd& wait) { return wait.revents != 0; });
  return static_cast<std::size_t>(ready - waits.begin());
}

Result<Socket> Socket::accept() const {
  Socket accepted;
  accepted.descriptor_.reset(::accept4(descriptor(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
  if (!accepted.descriptor_) return socket_failure();
  return accepted;
}

Result<void> Socket::write(std::string_view bytes) const {
  const ssize_t written = ::send(descriptor(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
  if (written != std::ssize(bytes)) return socket_failure(written < 0 ? errno : EMSGSIZE);
  return {};
}

Result<std::string> Socket::read(std::size_t bytes, Deadline deadline, const std::stop_token& stop) const {
  std::string all(bytes, '\0');
  for (std::size_t have = 0; have < bytes;) {
    if (!await_any({this}, deadline, stop)) return Failure{FailureKind::kTimeout, "no answer"};
    const ssize_t got = ::recv(descriptor(), &all[have], bytes - have, 0);
    if (got < 0 && errno == EAGAIN) continue;
    if (got <= 0) return Failure{FailureKind::kLost, "connection closed by the peer"};
    have += static_cast<std::size_t>(got);
  }
  return all;
}

SocketAddress Socket::address() const {
  SocketAddress own;
  (void)::getsockname(descriptor(), reinterpret_cast<sockaddr*>(&own.storage), &own.size);
  return own;
}

}  // namespace concerto
