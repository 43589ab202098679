// Holds a process's certificate and the authorities that it trusts, both of which can change while its networks are
// running. A handshake uses the values that are current when it begins. Established connections are not affected.
#pragma once

#include <algorithm>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "comm/identity.hpp"

namespace concerto {

/// Thread-safe.
class Keyring {
 public:
  explicit Keyring(Credentials credentials) : credentials_(std::move(credentials)) {}

  [[nodiscard]] Credentials credentials() const {
    const std::lock_guard lock(mutex_);
    return credentials_;
  }
  /// Replaces the certificate and the private key. The identity and the authority must be the same as before.
  void renew(const Credentials& renewed) {
    const std::lock_guard lock(mutex_);
    credentials_.certificate = renewed.certificate;
    credentials_.private_key = renewed.private_key;
  }
  /// Replaces `Credentials::trusted`. Networks that were created while that list was empty keep trusting their own
  /// authority.
  void trust(std::vector<std::string> fingerprints) {
    const std::lock_guard lock(mutex_);
    credentials_.trusted = std::move(fingerprints);
  }
  [[nodiscard]] bool trusts(const std::string& fingerprint) const {
    const std::lock_guard lock(mutex_);
    return std::ranges::find(credentials_.trusted, fingerprint) != credentials_.trusted.end();
  }

 private:
  mutable std::mutex mutex_;
  Credentials credentials_;
};

}  // namespace concerto
