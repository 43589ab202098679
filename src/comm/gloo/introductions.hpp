// Opens the TCP connections that Gloo then uses. Each worker listens on one port. Workers with higher rank numbers
// connect to it, say who they are and which of their connections this is, and wait for their turn.
#pragma once

#include <cstdint>
#include <map>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/base/result.hpp"

#include "comm/rendezvous.hpp"
#include "comm/socket.hpp"

namespace concerto {

class Introductions {
 public:
  /// Listens at "HOST:PORT"; `group` is the same on all ranks; `stop` ends waits. Error{kIo} where it cannot.
  Introductions(const std::string& address, std::uint64_t group, Rank self, std::stop_token stop);
  /// With the port that was really taken.
  [[nodiscard]] std::string address() const { return listener_.address().text(); }

  /// A connection with the lower rank at `address`, which the system makes however busy that rank is.
  [[nodiscard]] Result<Socket> call(const std::string& address, std::uint8_t way, Deadline deadline) const;
  /// The connection of the higher rank `peer`, once it has called. Strangers hold nobody up.
  [[nodiscard]] Result<Socket> await(Rank peer, std::uint8_t way, Deadline deadline);

 private:
  void hear_out(Socket caller);

  std::uint64_t group_;
  Rank self_;
  std::stop_token stop_;
  Socket listener_;
  std::vector<Socket> silent_;  ///< have not said who they are
  std::map<std::pair<Rank, std::uint8_t>, Socket> waiting_;
};

}  // namespace concerto
