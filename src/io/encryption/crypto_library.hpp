// AES, SHA-256 and random bytes from OpenSSL 3's libcrypto. The library is loaded on first use, so the single-machine
// library can be built and run without it.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>

namespace concerto::crypto {

using KeyBytes = std::span<const std::byte, 32>;
inline constexpr std::size_t kNonceBytes = 12;
inline constexpr std::size_t kTagBytes = 16;
/// The number of bytes that `seal` adds to the plaintext.
inline constexpr std::size_t kSealOverheadBytes = kNonceBytes + kTagBytes;

// All functions throw Error{kUnsupported} if libcrypto is missing, and Error{kIo} if a libcrypto call fails.

void fill_random(std::span<std::byte> bytes);
[[nodiscard]] std::array<std::byte, 32> sha256(std::span<const std::byte> bytes);

/// Encrypts `plain` with AES-256-GCM (NIST SP 800-38D) and a random nonce. Writes the nonce, the ciphertext and the tag
/// to `sealed`, which must be `kSealOverheadBytes` longer than `plain`. `bound` is associated data, which is
/// authenticated but not encrypted.
void seal(KeyBytes key, std::span<const std::byte> bound, std::span<const std::byte> plain,
          std::span<std::byte> sealed);
/// Decrypts the output of `seal` into `plain`. Returns false if the key is wrong or any byte was modified. In that
/// case, the contents of `plain` must not be used.
[[nodiscard]] bool unseal(KeyBytes key, std::span<const std::byte> bound, std::span<const std::byte> sealed,
                          std::span<std::byte> plain);

/// XORs `bytes` with the AES-256-CTR key stream, starting at `offset` in the stream. This both encrypts and decrypts.
void xor_key_stream(KeyBytes key, std::uint64_t offset, std::span<std::byte> bytes);

}  // namespace concerto::crypto
