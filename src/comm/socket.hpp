// A socket of the system with calls that wait until a deadline: for the few bytes before a transport takes over.
#pragma once

#include <cstddef>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <sys/socket.h>

#include "concerto/base/result.hpp"

#include "comm/rendezvous.hpp"

namespace concerto {

struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t size = sizeof storage;

  /// Of "HOST:PORT" or "[V6]:PORT"; nothing where it leads nowhere.
  [[nodiscard]] static std::optional<SocketAddress> resolve(const std::string& address);
  [[nodiscard]] const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
  /// In numbers.
  [[nodiscard]] std::string host() const;
  /// What resolve() reads.
  [[nodiscard]] std::string text() const;
};

/// Failures have the system's words; kTimeout at a deadline, which a `stop` brings forward.
class Socket {
 public:
  Socket() = default;
  Socket(int family, int type);
  Socket(Socket&& other) noexcept : descriptor_(other.release()) {}
  Socket& operator=(Socket&& other) noexcept {
    std::swap(descriptor_, other.descriptor_);
    return *this;
  }
  ~Socket();

  [[nodiscard]] static Result<Socket> listen(const std::string& address);
  [[nodiscard]] static Result<Socket> connect(const std::string& address, Deadline deadline,
                                              const std::stop_token& stop = {});
  /// Which of them has something to read or to accept; nothing at the deadline.
  [[nodiscard]] static std::optional<std::size_t> await_any(const std::vector<const Socket*>& sockets,
                                                            Deadline deadline, const std::stop_token& stop = {});

  /// Does not wait.
  [[nodiscard]] Result<Socket> accept() const;
  /// No more than the system takes at once.
  [[nodiscard]] Result<void> write(std::string_view bytes) const;
  [[nodiscard]] Result<std::string> read(std::size_t bytes, Deadline deadline, const std::stop_token& stop = {}) const;

  [[nodiscard]] SocketAddress address() const;
  [[nodiscard]] int descriptor() const noexcept { return descriptor_; }
  [[nodiscard]] int release() noexcept { return std::exchange(descriptor_, -1); }

 private:
  int descriptor_ = -1;
};

}  // namespace concerto
