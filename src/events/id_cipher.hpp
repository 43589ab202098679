// Encrypts the ids in an event store. Each store has its own secret, which is stored encrypted with the at-rest key.
#pragma once

#include <string>

#include "concerto/base/at_rest_key.hpp"

namespace concerto {

/// Encrypts and hashes ids. Without a secret, all strings pass through unchanged.
class IdCipher {
 public:
  IdCipher() = default;
  /// Decrypts a secret that was returned by `wrap_secret`, using an at-rest key available to this process. Throws
  /// Error{kBadInput} with the location `where` if that key is missing. An empty `wrapped` means that there is no
  /// secret.
  IdCipher(const std::string& wrapped, const std::string& where);
  [[nodiscard]] static IdCipher generate();

  [[nodiscard]] bool is_plain() const noexcept { return secret_.empty(); }
  [[nodiscard]] std::string wrap_secret(const AtRestKey& key) const;
  /// Returns a keyed hash, which lets the database look up equal strings. An empty string stays empty.
  [[nodiscard]] std::string keyed_hash(const std::string& text) const;
  [[nodiscard]] std::string encrypt(const std::string& text) const;
  /// Decrypts the result of `encrypt`. Throws Error{kCorrupt} if it was modified.
  [[nodiscard]] std::string decrypt(const std::string& text) const;

 private:
  std::string secret_;  // The encryption key, followed by the hashing key.
};

}  // namespace concerto
