// Parses port ranges and store addresses. Both the configuration checks and the communication layer use this syntax.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

namespace concerto::addresses {

/// Parses "29400-29499" or "29400" into the first and the last port. Returns nothing unless
/// 1 <= first <= last <= 65535.
[[nodiscard]] std::optional<std::pair<std::uint16_t, std::uint16_t>> parse_ports(std::string_view text);

/// Returns whether `text` is "embedded://HOST:PORT" or "etcd://HOST:PORT[,HOST:PORT...]".
[[nodiscard]] bool is_store_address(std::string_view text) noexcept;

}  // namespace concerto::addresses
