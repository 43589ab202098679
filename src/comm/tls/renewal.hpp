// Issues certificates after a job has started, for new incarnations of workers and to replace certificates before they
// expire.
//
// Requests go through the built-in store, which authenticates the writer of each key (see `privilege_to_write`). A
// worker may request a certificate for its own incarnation. A launcher may request one for any worker, or for any
// launcher except launcher 0. The requester generates a new key pair and sends only the public key.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <thread>

#include "base/result.hpp"
#include "comm/identity.hpp"
#include "comm/keyring.hpp"
#include "comm/store.hpp"
#include "comm/trust.hpp"

namespace concerto {

/// Answers certificate requests on its own thread. Runs in the first launcher.
class CertificateSigner {
 public:
  /// `store` must be the built-in store of `job`. Both `authority` and `store` must outlive this object. Does not wait
  /// for the store.
  CertificateSigner(const JobAuthority& authority, std::string job, Store& store);

 private:
  std::jthread thread_;
};

/// Generates a new key and has it certified for `identity` by the signer of `authority`, which is in PEM format. Blocks
/// for one store call and then until the certificate arrives. Fails with kTimeout after `limit`, with kAborted on a
/// stop request, and with kRefused if this client may not request that identity.
[[nodiscard]] Result<Credentials> request_credentials(Store& store, const Identity& identity,
                                                      const std::string& authority, std::chrono::milliseconds limit,
                                                      const std::stop_token& stop = {});

/// Returns when to renew a job certificate that arrived at `received`. That is after a third of its lifetime, by the
/// issuer's clock or the local clock, whichever is sooner. The result is always later than `received`, however much the
/// clocks differ.
[[nodiscard]] WallTime renewal_time(const Validity& validity, WallTime received);

/// Renews the certificate of a keyring before it expires, on its own thread. Failed renewals are retried.
class CertificateRenewer {
 public:
  using Source = std::function<Result<Credentials>(const std::stop_token&)>;
  CertificateRenewer(std::shared_ptr<Keyring> keyring, Source source);
  /// Gets certificates from an authority in this process, which must outlive this object.
  CertificateRenewer(const std::shared_ptr<Keyring>& keyring, const JobAuthority& authority);
  /// Requests certificates from the `CertificateSigner` through `store`, which must outlive this object.
  CertificateRenewer(const std::shared_ptr<Keyring>& keyring, Store& store);

 private:
  std::jthread thread_;
};

}  // namespace concerto
