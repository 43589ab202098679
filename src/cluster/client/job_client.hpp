// A running job as an operator or a reader reaches it: through its store, without being a member.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/comm/access_file.hpp"
#include "concerto/comm/audit_log.hpp"
#include "concerto/comm/channel.hpp"
#include "concerto/comm/control_file.hpp"
#include "concerto/comm/store.hpp"
#include "concerto/comm/stores.hpp"
#include "concerto/node/roster.hpp"

#include "cluster/client/request_tracker.hpp"
#include "monitor/progress.hpp"

namespace concerto {

struct MemberStatus {
  RosterMember member;
  std::string host{};
  std::uint64_t process = 0;
  std::optional<std::uint32_t> epoch{};  ///< of training, as of its last heartbeat in the store
};

/// An operator, reader or launcher that is, or was, let in.
struct AccessStatus {
  Identity identity;
  std::int64_t expires_s = 0;  ///< since 1970; 0: not known
  std::string revoked{};       ///< why; empty: it is not
  std::string place{};         ///< of a launcher, as it says
};

/// By the job's owner: a new operator or reader, for `life`. The errors of JobClient(found).
[[nodiscard]] JobAccess grant_access(const FoundJob& found, Role role, std::chrono::seconds life);

/// All calls throw Error{kIo} where the store does not answer, kBadInput where it refuses.
class JobClient {
 public:
  /// Of an embedded store. Error{kBadInput} where the file is stale or its secret is wrong.
  explicit JobClient(const FoundJob& found);
  explicit JobClient(const JobAccess& access);
  /// The errors of open_etcd_store(), and kBadInput where no launcher of the job lives.
  explicit JobClient(const EtcdConfig& config);

  [[nodiscard]] const std::string& job() const noexcept { return job_; }
  [[nodiscard]] Store& store() const noexcept { return *store_; }
  /// Nothing with etcd.
  [[nodiscard]] const std::optional<Credentials>& credentials() const noexcept { return credentials_; }
  /// Whether a launcher holds a lease: etcd keeps the other keys of a job that was killed.
  [[nodiscard]] Result<bool> is_running() const;
  /// A reader may not. Its role in etcd is known only by trying.
  [[nodiscard]] bool may_read_any_key() const;
  /// With etcd, which tells the audit log nothing, an operator says there what they do.
  void audit(const std::string& kind, const std::string& what) const;
  [[nodiscard]] std::vector<AccessStatus> access() const;
  void revoke(const Identity& identity) const;
  /// All, in order; none until ranks have met.
  [[nodiscard]] std::vector<Roster> rosters() const;
  /// Up to three calls of the store for each.
  [[nodiscard]] std::vector<MemberStatus> members(const Roster& roster) const;
  /// The workers' last reports. A reader gets none.
  [[nodiscard]] std::vector<monitor::WorkerProgress> progress(const Roster& roster) const;
  /// Asks for `what` (run_keys::request) and waits for as long as the job lives. Error{kCancelled} on `stop`: the
  /// request is then withdrawn, but may have been granted. The last use of this client.
  [[nodiscard]] RequestOutcome request(const std::string& what, const std::stop_token& stop) const;

 private:
  void connect(const Credentials& credentials, const std::string& address);
  [[nodiscard]] std::optional<RequestOutcome> await_outcome(const std::string& name, Revision after,
                                                            const std::stop_token& stop) const;

  std::string job_;
  std::optional<Credentials> credentials_;
  std::unique_ptr<Network> network_;  ///< null with etcd
  std::unique_ptr<Store> store_;
};

}  // namespace concerto
