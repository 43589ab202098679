// Messages between workers through Gloo, over TCP connections that Concerto has opened. Only the source of this header
// includes Gloo. A build without Gloo compiles absent.cpp instead.
#pragma once

#include <cstdint>
#include <memory>

#include "concerto/base/ids.hpp"

#include "base/result.hpp"
#include "comm/collectives/transport.hpp"
#include "comm/socket.hpp"

namespace concerto {

class GlooTransport : public Transport {
 public:
  /// The number of connections between two workers.
  static constexpr std::uint8_t kWays = 2;

  /// Requires has_gloo(). Throws Error{kIo} if Gloo cannot start.
  [[nodiscard]] static std::unique_ptr<GlooTransport> open(Rank rank, Rank size);
  /// Takes `connection` as connection number `way` to `peer`, which does the same with the other end. Does not wait for
  /// the peer. Fails with kLost if the connection has already ended.
  [[nodiscard]] virtual Result<void> adopt(Rank peer, std::uint8_t way, Socket connection) = 0;
};

}  // namespace concerto
