// AES, SHA-256 and random bytes by OpenSSL 3's libcrypto. It is loaded when the first key is read, so that the library
// and the Python package are built and run without it.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>

namespace concerto::crypto {

using KeyBytes = std::span<const std::byte, 32>;
inline constexpr std::size_t kNonceBytes = 12;
inline constexpr std::size_t kTagBytes = 16;
/// What sealing adds.
inline constexpr std::size_t kSealBytes = kNonceBytes + kTagBytes;

// All: Error{kUnsupported} where there is no libcrypto, Error{kIo} where it fails.

void draw(std::span<std::byte> bytes);
[[nodiscard]] std::array<std::byte, 32> sha256(std::span<const std::byte> bytes);

/// AES-256-GCM (NIST SP 800-38D) under a drawn nonce. `sealed` gets nonce, cipher text and tag: kSealBytes more than
/// `plain`, which is below 2 GiB. `bound` is authenticated too.
void seal(KeyBytes key, std::span<const std::byte> bound, std::span<const std::byte> plain,
          std::span<std::byte> sealed);
/// False where the key is another or any byte differs; `plain` then means nothing.
[[nodiscard]] bool unseal(KeyBytes key, std::span<const std::byte> bound, std::span<const std::byte> sealed,
                          std::span<std::byte> plain);

/// Adds the key stream of AES-256-CTR from `offset` on; a second time takes it off again.
void add_key_stream(KeyBytes key, std::uint64_t offset, std::span<std::byte> bytes);

}  // namespace concerto::crypto
