// Opens the TCP connections that Gloo then uses. Each worker listens on one port. Workers with higher rank numbers
// connect to it and send their rank number and the index of the connection (`way`). Each connection is held until the
// listening worker asks for it.
#pragma once

#include <cstdint>
#include <map>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/ids.hpp"

#include "base/result.hpp"
#include "comm/rendezvous.hpp"
#include "comm/socket.hpp"

namespace concerto {

class PeerConnector {
 public:
  /// Listens at "HOST:PORT". `group` must be the same on all workers, and `stop` interrupts all waits. Throws
  /// Error{kIo} if it cannot listen.
  PeerConnector(const std::string& address, std::uint64_t group, Rank self, std::stop_token stop);
  /// Returns the listening address, with the port that was actually bound.
  [[nodiscard]] std::string address() const { return listener_.address().text(); }

  /// Connects to the lower-numbered worker at `address`. The operating system completes the connection even if that
  /// worker is busy.
  [[nodiscard]] Result<Socket> connect_to(const std::string& address, std::uint8_t way, Deadline deadline) const;
  /// Waits for connection number `way` from the higher-numbered worker `peer`. Connections from unknown clients do not
  /// block the wait.
  [[nodiscard]] Result<Socket> accept_from(Rank peer, std::uint8_t way, Deadline deadline);

 private:
  void read_identification(Socket caller);

  std::uint64_t group_;
  Rank self_;
  std::stop_token stop_;
  Socket listener_;
  std::vector<Socket> unidentified_;  ///< Accepted connections that have not yet identified themselves.
  std::map<std::pair<Rank, std::uint8_t>, Socket> waiting_;
};

}  // namespace concerto
