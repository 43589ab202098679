// The address of an event store, which is the path of an SQLite file or a PostgreSQL URL.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace concerto {

[[nodiscard]] inline bool is_postgres_url(std::string_view address) noexcept {
  return address.starts_with("postgresql://") || address.starts_with("postgres://");
}

/// Returns an address without the parts that may hold a password.
[[nodiscard]] inline std::string public_address(std::string address) {
  const std::size_t scheme = address.find("://");
  if (scheme == std::string::npos) return address.substr(0, address.find("password"));
  const std::size_t query = address.find('?');
  const std::size_t at = address.rfind('@');
  if (at != std::string::npos && at > query) return address.substr(0, scheme + 3) + "...";
  address.resize(std::min(query, address.size()));
  return at != std::string::npos && at > scheme ? address.erase(scheme + 3, at - scheme - 2) : address;
}

}  // namespace concerto
