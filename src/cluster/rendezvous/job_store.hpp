// The store of the job that this process is a rank of: where the launcher says it is, with the credentials that it
// gave.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "concerto/config/config.hpp"

#include "cluster/rendezvous/audit_trail.hpp"
#include "comm/channel.hpp"
#include "comm/identity.hpp"
#include "comm/job_environment.hpp"
#include "comm/keyring.hpp"
#include "comm/store.hpp"
#include "comm/tls/networks.hpp"
#include "comm/tls/renewal.hpp"
#include "comm/trust.hpp"

namespace concerto {

/// Who this process is, from its environment; nothing for a process that no launcher started. Error{kBadInput} that
/// names the variable.
[[nodiscard]] std::optional<JobEnvironment> job_of_this_process();

/// A client of the store, the network under it, and this rank's certificate, which it renews. Thread-safe.
class JobStore {
 public:
  /// The store that the launcher names, else cluster.store. Error{kBadInput} naming the variable or key where they
  /// contradict each other, or neither names one, or what it takes is missing or wrong; Error{kIo} where etcd does not
  /// answer.
  JobStore(const JobEnvironment& job, const Config& config);
  ~JobStore();
  [[nodiscard]] Store& store() const noexcept { return *store_; }
  /// What this rank shows an embedded store, and the other ranks.
  [[nodiscard]] Credentials credentials() const { return keyring_->credentials(); }
  /// With etcd each life of a rank is its own authority, which the others trust once they have read this fingerprint
  /// there. So whom etcd lets in is of the job, and no launcher must live to say it. Empty: the launcher's authority.
  [[nodiscard]] const std::string& own_authority() const noexcept { return own_authority_; }
  /// For encrypted channels with other ranks. It follows renewals and trust().
  [[nodiscard]] std::unique_ptr<Network> make_network(const NetworkLimits& limits = {},
                                                      Privilege purpose = Privilege::kExchangeFactors) const;
  /// That of make_network().
  [[nodiscard]] NetworkGuard guard(Privilege purpose) const;
  /// For the job's audit log; they do nothing where the configuration names none.
  void audit(const AuditEvent& event) const;
  [[nodiscard]] std::optional<AuditHead> audit_head() const;
  /// Where ranks are their own authorities: from now on all its networks trust these and no others.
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

/// `job` with the limits of the policy that its launcher has put into the store; as it is where there is none.
/// Error{kIo} where the store does not answer within cluster.meet_limit_ms; Error{kCorrupt} for another version's.
[[nodiscard]] JobEnvironment with_policy(JobEnvironment job, Store& store, const ClusterConfig& cluster);

}  // namespace concerto
