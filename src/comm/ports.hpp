// Allocates ports to the processes of a machine from a range, such as one that a firewall leaves open.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace concerto {

/// A range of ports that includes both ends.
struct PortRange {
  std::uint16_t first = 1;
  std::uint16_t last = 1;
  [[nodiscard]] std::uint32_t size() const noexcept { return last - first + 1U; }
  friend bool operator==(const PortRange&, const PortRange&) = default;
};

/// Parses "29400-29499" or "29400". Returns nullopt unless 1 <= first <= last <= 65535.
[[nodiscard]] std::optional<PortRange> parse_port_range(std::string_view text);

/// Formats an address such as "10.0.0.1:29400" or "[::1]:29400".
[[nodiscard]] std::string host_and_port(const std::string& host, std::uint32_t port);

/// Reserves a port that was free, so that no other `ReservedPort` on the machine gets it while this object exists. The
/// object does not listen on the port. Its owner may do so any number of times.
class ReservedPort {
 public:
  /// Reserves a port in `range`. `address` must be a numeric address of this machine. Without a range the port is 0,
  /// which leaves the choice to the operating system. Throws Error{kIo} if no port is free. Costs a few system calls
  /// for each port that is tried.
  ReservedPort(const std::string& address, const std::optional<PortRange>& range);
  ~ReservedPort();
  ReservedPort(const ReservedPort&) = delete;
  ReservedPort& operator=(const ReservedPort&) = delete;

  [[nodiscard]] std::uint16_t number() const noexcept { return number_; }

 private:
  std::uint16_t number_ = 0;
  int claim_ = -1;
};

/// The numeric addresses of both ends of the route to a host.
struct Route {
  std::string from;
  std::string to;
};
/// Returns the route that the operating system would use to reach "HOST:PORT", or nullopt if there is none. Sends
/// nothing to that host, but blocks while the name is resolved.
[[nodiscard]] std::optional<Route> route_to(const std::string& address);

}  // namespace concerto
