// Parses port ranges and store addresses (see addresses.hpp).
#include "base/addresses.hpp"

#include <system_error>

#include "base/codec/decimal.hpp"

namespace concerto::addresses {
namespace {

/// Returns 0 if `text` is not a number from 1 to 65535.
std::uint16_t port_number(std::string_view text) {
  return parse_exactly<std::uint16_t>(text).value_or(0);
}

bool is_host_and_port(std::string_view text) {
  const auto colon = text.rfind(':');
  if (colon == std::string_view::npos || colon == 0) return false;
  const std::string_view host = text.substr(0, colon);
  const bool is_bracketed = host.front() == '[' && host.back() == ']' && host.size() > 2;
  return port_number(text.substr(colon + 1)) != 0 &&
         (is_bracketed || host.find_first_of(":[]/, ") == std::string_view::npos);
}

}  // namespace

std::optional<std::pair<std::uint16_t, std::uint16_t>> parse_ports(std::string_view text) {
  const std::size_t dash = text.find('-');
  const std::uint16_t first = port_number(text.substr(0, dash));
  const std::uint16_t last = dash == std::string_view::npos ? first : port_number(text.substr(dash + 1));
  if (first == 0 || last < first) return std::nullopt;
  return std::pair(first, last);
}

bool is_store_address(std::string_view text) noexcept {
  constexpr std::string_view kEmbedded = "embedded://";
  constexpr std::string_view kEtcd = "etcd://";
  if (text.starts_with(kEmbedded)) return is_host_and_port(text.substr(kEmbedded.size()));
  if (!text.starts_with(kEtcd)) return false;
  for (std::string_view rest = text.substr(kEtcd.size());;) {
    const auto comma = rest.find(',');
    if (!is_host_and_port(rest.substr(0, comma))) return false;
    if (comma == std::string_view::npos) return true;
    rest.remove_prefix(comma + 1);
  }
}

}  // namespace concerto::addresses
