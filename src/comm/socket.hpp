// A thin socket wrapper whose calls wait until a deadline. It is meant for the few bytes that are exchanged before a
// transport takes over the connection.
#pragma once

#include <cstddef>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include <sys/socket.h>

#include "base/result.hpp"
#include "base/system/descriptor.hpp"
#include "comm/rendezvous.hpp"

namespace concerto {

struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t size = sizeof storage;

  /// Resolves "HOST:PORT" or "[V6]:PORT". Returns nullopt if that fails.
  [[nodiscard]] static std::optional<SocketAddress> resolve(const std::string& address);
  [[nodiscard]] const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
  /// Returns the host in numeric form.
  [[nodiscard]] std::string host() const;
  /// Returns the address in the form that `resolve` accepts.
  [[nodiscard]] std::string text() const;
};

/// Owns a non-blocking socket. A call fails with kTimeout at its deadline or on a stop request.
class Socket {
 public:
  Socket() = default;
  Socket(int family, int type);

  [[nodiscard]] static Result<Socket> listen(const std::string& address);
  [[nodiscard]] static Result<Socket> connect(const std::string& address, Deadline deadline,
                                              const std::stop_token& stop = {});
  /// Returns the index of a socket that has data to read or a connection to accept. Returns nullopt at the deadline or
  /// on a stop request.
  [[nodiscard]] static std::optional<std::size_t> await_any(const std::vector<const Socket*>& sockets,
                                                            Deadline deadline, const std::stop_token& stop = {});

  /// Accepts a pending connection. Does not block.
  [[nodiscard]] Result<Socket> accept() const;
  /// Writes the bytes with one non-blocking call. Fails if the operating system does not accept all of them at once.
  [[nodiscard]] Result<void> write(std::string_view bytes) const;
  [[nodiscard]] Result<std::string> read(std::size_t bytes, Deadline deadline, const std::stop_token& stop = {}) const;

  [[nodiscard]] SocketAddress address() const;
  [[nodiscard]] int descriptor() const noexcept { return descriptor_.get(); }
  [[nodiscard]] int release() noexcept { return descriptor_.release(); }

 private:
  Descriptor descriptor_;
};

}  // namespace concerto
