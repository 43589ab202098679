// Sessions of TLS 1.3 on Asio and OpenSSL.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

#include "comm/keyring.hpp"
#include "comm/tls/wire.hpp"

namespace concerto::tls {

/// By ALPN a process says that it comes without a certificate, to ask for one: the protocol as it stands in the
/// handshake, its length in front.
inline constexpr std::string_view kJoinProtocol =
    "\x0d"
    "concerto-join";

/// Each side replaces the key that it sends with (RFC 8446, 4.6.3) before the next record once either is reached.
struct KeyLimits {
  std::uint64_t records = std::uint64_t{1} << 20;  ///< at most 16 GiB; AES-GCM is good for 2^24.5 (RFC 8446, 5.5)
  std::chrono::milliseconds age = std::chrono::minutes{10};
};

/// Shows what the keyring holds at each handshake, and asks for a certificate of the same authority. With
/// `takes_strangers`, peers who say that they come to join are let in. Throws Error{kBadInput} for invalid credentials.
[[nodiscard]] WireMaker tls_wires(const std::shared_ptr<const Keyring>& keyring, bool takes_strangers,
                                  const KeyLimits& keys = {});
/// Of a process that has no certificate yet, and trusts who shows one of the authority with this fingerprint.
[[nodiscard]] WireMaker joining_wires(const std::string& fingerprint);

}  // namespace concerto::tls
