// Encrypts ids with AES-256-GCM and hashes them with HMAC-SHA-256. Both results are encoded in hexadecimal.
#include "events/id_cipher.hpp"

#include <charconv>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "io/encryption/crypto_library.hpp"

namespace concerto {
namespace {

std::span<const std::byte> text_bytes(const std::string& text) {
  return std::as_bytes(std::span(text));
}

std::string hex_digits(std::span<const std::byte> bytes) {
  return fmt::format("{:02x}", fmt::join(bytes, ""));
}

std::string seal_text(crypto::KeyBytes key, const std::string& text) {
  std::vector<std::byte> sealed(text.size() + crypto::kSealOverheadBytes);
  crypto::seal(key, {}, text_bytes(text), sealed);
  return hex_digits(sealed);
}

std::string unseal_text(crypto::KeyBytes key, const std::string& digits) {
  std::vector<std::uint8_t> sealed(std::max(digits.size() / 2, crypto::kSealOverheadBytes));
  for (std::size_t k = 0; k < digits.size() / 2; ++k)
    std::from_chars(&digits[2 * k], &digits[2 * k + 2], sealed[k], 16);
  std::string text(sealed.size() - crypto::kSealOverheadBytes, '\0');
  if (crypto::unseal(key, {}, std::as_bytes(std::span(sealed)), std::as_writable_bytes(std::span(text)))) return text;
  throw Error(ErrorCode::kCorrupt, "an encrypted value was altered; restore the database from a backup", "event store");
}

}  // namespace

IdCipher::IdCipher(const std::string& wrapped, const std::string& where) {
  if (wrapped.empty()) return;
  std::uint64_t id = 0;
  std::from_chars(wrapped.data(), wrapped.data() + wrapped.size(), id);
  const SharedKey key = AtRestKey::find(id);
  if (!key)
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("the event store is encrypted under the key {}; pass that key as --at-rest-key", checksum_text(id)),
        where);
  secret_ = unseal_text(key->bytes(), wrapped.substr(wrapped.find(':') + 1));
}

IdCipher IdCipher::generate() {
  IdCipher cipher;
  cipher.secret_.resize(2 * AtRestKey::kBytes);
  crypto::fill_random(std::as_writable_bytes(std::span(cipher.secret_)));
  return cipher;
}

std::string IdCipher::wrap_secret(const AtRestKey& key) const {
  return fmt::format("{}:{}", key.id(), seal_text(key.bytes(), secret_));
}

std::string IdCipher::keyed_hash(const std::string& text) const {
  if (is_plain() || text.empty()) return text;
  const auto digest = [this](std::byte pad, std::span<const std::byte> message) {
    constexpr std::size_t kShaBlock = 64;
    std::vector<std::byte> input(kShaBlock + message.size(), pad);
    for (std::size_t k = 0; k < AtRestKey::kBytes; ++k) input[k] ^= text_bytes(secret_)[AtRestKey::kBytes + k];
    std::ranges::copy(message, input.begin() + kShaBlock);
    return crypto::sha256(input);
  };
  return hex_digits(digest(std::byte{0x5c}, digest(std::byte{0x36}, text_bytes(text))));
}

std::string IdCipher::encrypt(const std::string& text) const {
  return is_plain() ? text : seal_text(text_bytes(secret_).first<AtRestKey::kBytes>(), text);
}

std::string IdCipher::decrypt(const std::string& text) const {
  return is_plain() ? text : unseal_text(text_bytes(secret_).first<AtRestKey::kBytes>(), text);
}

}  // namespace concerto
