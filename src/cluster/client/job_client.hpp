// A client through which an operator or a reader accesses a running job. It uses the job's store, and is not a member
// of the run.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "cluster/client/request_tracker.hpp"
#include "cluster/membership/roster.hpp"
#include "comm/audit/audit_log.hpp"
#include "comm/channel.hpp"
#include "comm/store.hpp"
#include "comm/stores.hpp"
#include "comm/tls/access_file.hpp"
#include "comm/tls/control_file.hpp"
#include "monitor/progress.hpp"

namespace concerto {

struct MemberStatus {
  RosterMember member;
  std::string host{};
  std::uint64_t process = 0;
  std::optional<std::uint32_t> epoch{};  ///< The training epoch in its last heartbeat in the store.
};

/// An operator, reader or launcher that has or had access to the job.
struct AccessStatus {
  Identity identity;
  std::int64_t expires_s = 0;  ///< The expiry time in seconds since 1970, or 0 if unknown.
  std::string revoked{};       ///< The reason for the revocation, or empty if not revoked.
  std::string place{};         ///< The node and host that a launcher has reported.
};

/// Creates access for a new operator or reader that is valid for `life`. Only the job's owner can do this. Throws the
/// same errors as `JobClient(found)`.
[[nodiscard]] JobAccess grant_access(const FoundJob& found, Role role, std::chrono::seconds life);

/// Methods that do not return a `Result` throw Error{kIo} if the store does not answer, and Error{kBadInput} if it
/// denies a request. The exceptions are `may_read_any_key()` and `audit()`, which do not report such failures.
class JobClient {
 public:
  /// Connects to a job's built-in store. Throws Error{kBadInput} if the control file is stale or its secret is wrong,
  /// and Error{kIo} if launcher 0 does not respond.
  explicit JobClient(const FoundJob& found);
  explicit JobClient(const JobAccess& access);
  /// Connects to a job in etcd. Throws the errors of `open_etcd_store`, and Error{kBadInput} if no launcher of the job
  /// is alive.
  explicit JobClient(const EtcdConfig& config);

  [[nodiscard]] const std::string& job() const noexcept { return job_; }
  [[nodiscard]] Store& store() const noexcept { return *store_; }
  /// Returns this client's credentials, or nullopt with etcd.
  [[nodiscard]] const std::optional<Credentials>& credentials() const noexcept { return credentials_; }
  /// Returns true if a launcher is alive. With etcd, this checks for a lease, because the other keys of a killed job
  /// remain.
  [[nodiscard]] Result<bool> is_running() const;
  /// Returns false for a reader. With etcd, the client's role can only be found out by trying a read.
  [[nodiscard]] bool may_read_any_key() const;
  /// With etcd, reports an operator's action to the audit log, on a best-effort basis. Does nothing with the built-in
  /// store, which logs requests itself.
  void audit(const std::string& kind, const std::string& what) const;
  [[nodiscard]] std::vector<AccessStatus> list_access() const;
  void revoke(const Identity& identity) const;
  /// Returns all membership views in order. There are none before the rendezvous is complete.
  [[nodiscard]] std::vector<Roster> rosters() const;
  /// Returns the status of each member, using up to three store calls per member.
  [[nodiscard]] std::vector<MemberStatus> members(const Roster& roster) const;
  /// Returns the workers' latest progress reports. A reader gets none.
  [[nodiscard]] std::vector<monitor::WorkerProgress> progress(const Roster& roster) const;
  /// Submits the request `what` (see `run_keys::request`), and waits for its outcome as long as the job is alive. On
  /// `stop`, withdraws the request and throws Error{kCancelled}, but the request may already have been granted. The
  /// client must not be used afterwards.
  [[nodiscard]] RequestOutcome request(const std::string& what, const std::stop_token& stop) const;

 private:
  void connect(const Credentials& credentials, const std::string& address);
  [[nodiscard]] std::optional<RequestOutcome> await_outcome(const std::string& name, Revision after,
                                                            const std::stop_token& stop) const;

  std::string job_;
  std::optional<Credentials> credentials_;
  std::unique_ptr<Network> network_;  ///< Null with etcd.
  std::unique_ptr<Store> store_;
};

}  // namespace concerto
