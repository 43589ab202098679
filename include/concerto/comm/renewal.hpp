// Certificates after the start of a job: for new lives of ranks, and in the place of those that grow old.
//
// They are asked for through the embedded store, which knows who writes a key: a rank may ask for its own life, a
// launcher for anybody (may_write). Who asks makes a new key, and only its public half travels.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <thread>

#include "concerto/base/result.hpp"
#include "concerto/comm/identity.hpp"
#include "concerto/comm/keyring.hpp"
#include "concerto/comm/store.hpp"
#include "concerto/comm/trust.hpp"

namespace concerto {

/// The first launcher's: answers requests for certificates, on a thread of its own.
class CertificateSigner {
 public:
  /// `authority` and `store`, which is the embedded one of `job`, outlive it. Does not wait for the store.
  CertificateSigner(const JobAuthority& authority, std::string job, Store& store);

 private:
  std::jthread thread_;
};

/// A new key, certified for `identity` by the signer of `authority` (PEM). Blocks for one call of the store, and then
/// until `limit` is over (kTimeout) or `stop` (kAborted). kRefused where this client may not ask for that identity.
[[nodiscard]] Result<Credentials> request_credentials(Store& store, const Identity& identity,
                                                      const std::string& authority, std::chrono::milliseconds limit,
                                                      const std::stop_token& stop = {});

/// When a certificate of a job that came at `received` is to be replaced: after a third of its life, by its issuer's
/// clock or by this one, whichever is sooner; but not at once, however the clocks differ.
[[nodiscard]] WallTime renewal_time(const Validity& validity, WallTime received);

/// Keeps the certificate of a keyring young, on a thread of its own. What fails is tried again.
class CertificateRenewer {
 public:
  using Source = std::function<Result<Credentials>(const std::stop_token&)>;
  CertificateRenewer(std::shared_ptr<Keyring> keyring, Source source);
  /// From an authority in this process, which outlives it.
  CertificateRenewer(const std::shared_ptr<Keyring>& keyring, const JobAuthority& authority);
  /// From the signer behind `store`, which outlives it.
  CertificateRenewer(const std::shared_ptr<Keyring>& keyring, Store& store);

 private:
  std::jthread thread_;
};

}  // namespace concerto
