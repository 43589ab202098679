// Ports out of a range that a firewall leaves open, shared out among the processes of a machine.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace concerto {

/// Both ends belong to it.
struct PortRange {
  std::uint16_t first = 1;
  std::uint16_t last = 1;
  [[nodiscard]] std::uint32_t size() const noexcept { return last - first + 1U; }
  friend bool operator==(const PortRange&, const PortRange&) = default;
};

/// Of "29400-29499" or "29400"; nothing unless 1 <= first <= last <= 65535.
[[nodiscard]] std::optional<PortRange> parse_port_range(std::string_view text);

/// "10.0.0.1:29400", "[::1]:29400".
[[nodiscard]] std::string host_and_port(const std::string& host, std::uint32_t port);

/// A port that nobody listened at, and that no other ReservedPort of the machine gets while this one lives. It does not
/// listen itself: its holder may, as often as it likes.
class ReservedPort {
 public:
  /// `address`: a number of this machine. Without a range the port is 0, which leaves the choice to the system.
  /// Error{kIo} where none is free. A few calls of the system for each port that is tried.
  ReservedPort(const std::string& address, const std::optional<PortRange>& range);
  ~ReservedPort();
  ReservedPort(const ReservedPort&) = delete;
  ReservedPort& operator=(const ReservedPort&) = delete;

  [[nodiscard]] std::uint16_t number() const noexcept { return number_; }

 private:
  std::uint16_t number_ = 0;
  int claim_ = -1;
};

/// Numbers of both ends of the way to a host.
struct Route {
  std::string from;
  std::string to;
};
/// As the system would go to "HOST:PORT"; nothing where it knows no way. Sends nothing there; blocks as long as the
/// resolver does.
[[nodiscard]] std::optional<Route> route_to(const std::string& address);

}  // namespace concerto
