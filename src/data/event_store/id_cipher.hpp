// Encrypts the ids in an event store. The store has its own secret, which is sealed under the key for encryption at
// rest.
#pragma once

#include <string>

#include "concerto/base/at_rest_key.hpp"

namespace concerto {

/// Without a secret, all texts stay as they are.
class IdCipher {
 public:
  IdCipher() = default;
  /// Opens a result of `wrapped` with a key that the process holds. Throws Error{kBadInput} at `where` if it has none.
  IdCipher(const std::string& wrapped, const std::string& where);
  [[nodiscard]] static IdCipher drawn();

  [[nodiscard]] bool is_plain() const noexcept { return secret_.empty(); }
  [[nodiscard]] std::string wrapped(const AtRestKey& key) const;
  /// Returns a keyed hash, by which the database finds equal texts. An empty text stays empty.
  [[nodiscard]] std::string hashed(const std::string& text) const;
  [[nodiscard]] std::string sealed(const std::string& text) const;
  /// Throws Error{kCorrupt} if the text was altered.
  [[nodiscard]] std::string unsealed(const std::string& text) const;

 private:
  std::string secret_;  // a key for sealing, followed by one for hashing
};

}  // namespace concerto
