// Messages between workers through Gloo, over TCP connections that Concerto has opened. Only the source of this header
// includes Gloo. A build without Gloo compiles absent.cpp instead.
#pragma once

#include <memory>

#include "concerto/base/ids.hpp"

#include "base/result.hpp"
#include "comm/collectives/transport.hpp"
#include "comm/socket.hpp"

namespace concerto {

class GlooTransport : public Transport {
 public:
  /// Requires has_gloo(). `events` must outlive the transport. Throws Error{kIo} if Gloo cannot start.
  [[nodiscard]] static std::unique_ptr<GlooTransport> open(Rank rank, Rank size, TransportEvents& events);
  /// Takes `socket` as the connection to `peer`, which does the same with the other end. Does not wait for the peer.
  /// Fails with kLost if the connection has already ended.
  [[nodiscard]] virtual Result<void> adopt(Rank peer, Socket socket) = 0;
};

}  // namespace concerto
