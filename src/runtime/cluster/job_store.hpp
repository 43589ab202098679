// The store of the job that this process is a rank of: where the launcher says it is, with the credentials that it
// gave.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "concerto/comm/channel.hpp"
#include "concerto/comm/identity.hpp"
#include "concerto/comm/job_environment.hpp"
#include "concerto/comm/store.hpp"
#include "concerto/config/config.hpp"

namespace concerto {

/// Who this process is, from its environment; nothing for a process that no launcher started. Error{kBadInput} that
/// names the variable.
[[nodiscard]] std::optional<JobEnvironment> job_of_this_process();

/// A client of the store, and the network under it.
class JobStore {
 public:
  /// The store that the launcher names, else cluster.store. Error{kBadInput} naming the variable or key where they
  /// contradict each other, or neither names one, or what it takes is missing or wrong; Error{kIo} where etcd does not
  /// answer.
  JobStore(const JobEnvironment& job, const Config& config);
  ~JobStore();
  [[nodiscard]] Store& store() const noexcept { return *store_; }
  /// What this rank shows an embedded store, and the other ranks.
  [[nodiscard]] const Credentials& credentials() const noexcept { return credentials_; }
  /// With etcd each life of a rank is its own authority, which the others trust once they have read this fingerprint
  /// there. So whom etcd lets in is of the job, and no launcher must live to say it. Empty: the launcher's authority.
  [[nodiscard]] const std::string& own_authority() const noexcept { return own_authority_; }

 private:
  Credentials credentials_;
  std::string own_authority_;
  std::unique_ptr<Network> network_;
  std::unique_ptr<Store> store_;
};

}  // namespace concerto
