// Parses byte sizes on the command line.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace concerto {

/// Converts a positive size such as "4096", "500MB" or "1.5 GiB" to bytes. Returns nullopt for any other text.
[[nodiscard]] std::optional<std::uint64_t> parse_byte_size(const std::string& text);

}  // namespace concerto
