// A port is reserved by binding an abstract Unix socket that is named after it. Like ports, these names belong to a
// network namespace and are released when their process exits.
#include "comm/ports.hpp"

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/addresses.hpp"
#include "comm/socket.hpp"

namespace concerto {
namespace {

bool claim_port(const Socket& claim, std::uint32_t port) {
  sockaddr_un name{};
  name.sun_family = AF_UNIX;
  fmt::format_to_n(&name.sun_path[1], sizeof name.sun_path - 1, "concerto-port-{}", port);
  return ::bind(claim.descriptor(), reinterpret_cast<const sockaddr*>(&name), sizeof name) == 0;
}

}  // namespace

std::optional<PortRange> parse_port_range(std::string_view text) {
  const auto ports = addresses::parse_ports(text);
  if (!ports) return std::nullopt;
  return PortRange{ports->first, ports->second};
}

std::string host_and_port(const std::string& host, std::uint32_t port) {
  return host.contains(':') ? fmt::format("[{}]:{}", host, port) : fmt::format("{}:{}", host, port);
}

ReservedPort::ReservedPort(const std::string& address, const std::optional<PortRange>& range) {
  if (!range) return;
  std::string why = "all are in use by other workers";
  // Search from the top, because the launchers of later jobs are likely to be given the first port of the range.
  for (std::uint16_t port = range->last; port >= range->first && port > 0; --port) {
    Socket claim(AF_UNIX, SOCK_STREAM);
    if (!claim_port(claim, port)) continue;
    if (const Result<Socket> trial = Socket::listen(host_and_port(address, port)); !trial) {
      why = fmt::format("{}: {}", port, trial.failure().message);
      continue;
    }
    number_ = port;
    claim_ = claim.release();
    return;
  }
  throw Error(ErrorCode::kIo,
              fmt::format("no free port in the range {}-{} on {} ({}); widen it: a worker may need four ports",
                          range->first, range->last, address, why),
              "cluster.ports");
}

ReservedPort::~ReservedPort() {
  if (claim_ >= 0) (void)::close(claim_);
}

std::optional<Route> route_to(const std::string& address) {
  const auto place = SocketAddress::resolve(address);
  if (!place) return std::nullopt;
  const Socket probe(place->storage.ss_family, SOCK_DGRAM);
  if (::connect(probe.descriptor(), place->get(), place->size) != 0) return std::nullopt;
  return Route{probe.address().host(), place->host()};
}

}  // namespace concerto
