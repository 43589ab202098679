// How two ranks find the moment to connect. Gloo listens once for each connection, and takes whoever comes. So each
// rank has one listening socket of its own, at which the higher ranks say who they are and wait for their turn. Then
// Gloo needs one port, however many ranks there are, and the store one address of each.
#pragma once

#include <cstdint>
#include <map>
#include <stop_token>
#include <string>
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
  [[nodiscard]] Result<Socket> call(const std::string& address, Deadline deadline) const;
  /// The connection of the higher rank `peer`, once it has called. Strangers hold nobody up.
  [[nodiscard]] Result<Socket> await(Rank peer, Deadline deadline);

 private:
  void hear_out(Socket caller);

  std::uint64_t group_;
  Rank self_;
  std::stop_token stop_;
  Socket listener_;
  std::vector<Socket> silent_;  ///< have not said who they are
  std::map<Rank, Socket> waiting_;
};

}  // namespace concerto
