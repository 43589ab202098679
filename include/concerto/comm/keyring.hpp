// What a process shows and whom it trusts, where both change while its networks live. A handshake takes what is so at
// its beginning; connections that stand are not touched.
#pragma once

#include <algorithm>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "concerto/comm/identity.hpp"

namespace concerto {

/// Thread-safe.
class Keyring {
 public:
  explicit Keyring(Credentials credentials) : credentials_(std::move(credentials)) {}

  [[nodiscard]] Credentials credentials() const {
    const std::lock_guard lock(mutex_);
    return credentials_;
  }
  /// Takes certificate and key, which are of the same identity and authority as before.
  void renew(const Credentials& renewed) {
    const std::lock_guard lock(mutex_);
    credentials_.certificate = renewed.certificate;
    credentials_.private_key = renewed.private_key;
  }
  /// Replaces Credentials::trusted. Networks that were made while that was empty go on trusting their own authority.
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
