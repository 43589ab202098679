// TCP connections between all ranks, by Gloo: this is all that is used of it. No Gloo header is seen outside its
// source.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

#include "concerto/base/ids.hpp"
#include "concerto/base/result.hpp"
#include "concerto/comm/communicators.hpp"

#include "comm/collectives/transport.hpp"
#include "comm/socket.hpp"

namespace concerto {

/// Two connections with each other rank, made one after the other at one port.
class GlooTransport : public Transport {
 public:
  /// Will listen at `address`, a number of this machine, and `port` (0: any). A connection between ranks that are both
  /// ready takes at most `connect_limit`. Error{kBadInput} where it cannot be listened there.
  [[nodiscard]] static std::unique_ptr<GlooTransport> open(Rank rank, Rank size, const std::string& address,
                                                           std::uint16_t port, std::chrono::milliseconds connect_limit);
  /// Connects with `peer`, which is at the other end of `introduced` and does the same by `deadline`; blocks.
  /// kUnreachable, naming ranks (with their machines) and port; kTimeout and kLost where the peer does not do its part.
  /// The formation's stop ends it at once; where the peer's machine has just gone silent, within `connect_limit`.
  [[nodiscard]] virtual Result<void> connect(Rank peer, const Socket& introduced, const GlooOptions& options,
                                             Deadline deadline) = 0;
};

}  // namespace concerto
