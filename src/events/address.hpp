// The address of an event store, which is the path of an SQLite file or a PostgreSQL URL.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

namespace concerto {

[[nodiscard]] inline bool is_postgres_url(std::string_view address) noexcept {
  return address.starts_with("postgresql://") || address.starts_with("postgres://");
}

/// Removes the parameter `schema`, which libpq does not know, from a URL, and returns its value.
[[nodiscard]] inline std::optional<std::string> take_schema(std::string& url) {
  constexpr std::string_view kName = "schema=";
  const std::size_t query = url.find('?');
  for (std::size_t at = query; at != std::string::npos; at = url.find('&', at + 1)) {
    if (url.compare(at + 1, kName.size(), kName) != 0) continue;
    const std::size_t end = std::min(url.find('&', at + 1), url.size());
    std::string schema = url.substr(at + 1 + kName.size(), end - at - 1 - kName.size());
    url.erase(end == url.size() ? at : at + 1, end - at);
    return schema;
  }
  return std::nullopt;
}

/// Returns an address without the parts that may hold a password.
[[nodiscard]] inline std::string public_address(std::string address) {
  const std::size_t scheme = address.find("://");
  if (scheme == std::string::npos) return address.substr(0, address.find("password"));
  const std::size_t at = address.rfind('@');
  if (at != std::string::npos && at > address.find('?')) return address.substr(0, scheme + 3) + "...";
  const std::optional<std::string> schema = take_schema(address);
  address.resize(std::min(address.find('?'), address.size()));
  if (at != std::string::npos && at > scheme) address.erase(scheme + 3, at - scheme - 2);
  return schema ? address + "?schema=" + *schema : address;
}

}  // namespace concerto
