// Gives a worker access to its job's store, with the address and the credentials that the launcher has provided.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "concerto/comm/channel.hpp"
#include "concerto/comm/identity.hpp"
#include "concerto/comm/job_environment.hpp"
#include "concerto/comm/keyring.hpp"
#include "concerto/comm/networks.hpp"
#include "concerto/comm/renewal.hpp"
#include "concerto/comm/store.hpp"
#include "concerto/comm/trust.hpp"
#include "concerto/config/config.hpp"

#include "cluster/rendezvous/audit_trail.hpp"

namespace concerto {

/// Reads this worker's identity from the environment. Returns nullopt if no launcher started the process. Throws
/// Error{kBadInput}, naming the variable, if one is missing or invalid.
[[nodiscard]] std::optional<JobEnvironment> job_of_this_process();

/// Owns the client of the store, its network, and this worker's certificate, which it renews. Thread-safe.
class JobStore {
 public:
  /// Connects to the store that the launcher names, or else to `cluster.store`. Throws Error{kBadInput}, naming the
  /// variable or key, if the two conflict, if neither is set, or if credentials are missing or wrong. Throws Error{kIo}
  /// if etcd does not answer.
  JobStore(const JobEnvironment& job, const Config& config);
  ~JobStore();
  [[nodiscard]] Store& store() const noexcept { return *store_; }
  /// Returns the credentials that this worker presents to the built-in store and to other workers.
  [[nodiscard]] Credentials credentials() const { return keyring_->credentials(); }
  /// Returns the fingerprint of this worker's own certificate authority, or an empty string if the launcher is the
  /// authority. With etcd, each incarnation is its own authority, which the others trust once they have read its
  /// fingerprint there. Access to etcd thus proves that a worker belongs to the job, even if no launcher is alive.
  [[nodiscard]] const std::string& own_authority() const noexcept { return own_authority_; }
  /// Creates a network for encrypted channels. It picks up renewed certificates and later calls of `trust()`.
  [[nodiscard]] std::unique_ptr<Network> make_network(const NetworkLimits& limits = {},
                                                      Privilege purpose = Privilege::kExchangeFactors) const;
  /// Returns the guard that `make_network()` uses, which reports rejected peers to the audit log.
  [[nodiscard]] NetworkGuard guard(Privilege purpose) const;
  /// These call `AuditTrail::add` and `flush_and_read_head`. They do nothing unless `security.audit_log` is set.
  void audit(const AuditEvent& event) const;
  [[nodiscard]] std::optional<AuditHead> audit_head() const;
  /// With etcd, makes this object's networks trust only `authorities` and this worker's own. Otherwise does nothing.
  void trust(std::vector<std::string> authorities) const;

 private:
  void connect(const JobEnvironment& job, const Config& config);

  std::optional<JobAuthority> authority_;
  std::shared_ptr<Keyring> keyring_;
  std::string own_authority_;
  std::unique_ptr<Network> network_;
  std::unique_ptr<Store> store_;
  std::optional<CertificateRenewer> renewer_;
  std::unique_ptr<AuditTrail> trail_;
};

/// Returns `job` with the worker limits of the policy that the launcher has written to the store, if there is one.
/// Throws Error{kIo} if the store does not answer within `cluster.meet_limit_ms`, and Error{kCorrupt} if the policy
/// cannot be parsed.
[[nodiscard]] JobEnvironment with_policy(JobEnvironment job, Store& store, const ClusterConfig& cluster);

}  // namespace concerto
