// Role-based access control. The store, the workers' channels and `concerto serve` all use the permissions in this
// file, and the etcd roles are derived from them. Anything that `may` does not allow is rejected.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "comm/identity.hpp"
#include "comm/run_keys.hpp"

namespace concerto {

/// The roles that take part in a job.
inline constexpr std::array kRoles = {Role::kLauncher, Role::kRank, Role::kOperator, Role::kReader};

enum class Privilege : std::uint8_t {
  kReadMembers,
  kReadAnyKey,
  kWriteOwnKeys,
  kProposeRosters,
  kRequestChanges,
  kRevoke,
  kRegisterAsReader,
  kReportEvents,
  kWriteAnyKey,
  kHoldLeases,
  kExchangeFactors,
  kReadReplicas,
  kQuery,
  kReadMetrics,
  kWriteEvents,
};

struct Permission {
  Privilege privilege;
  std::array<bool, kRoles.size()> roles;  ///< Whether each role has the privilege, in the order of `kRoles`.
  std::string_view words;                 ///< Describes the privilege in messages, following "may" or "may not".
};

// clang-format off
inline constexpr std::array kPermissions = std::to_array<Permission>({
    //                              launcher rank  operator reader
    // In the store.
    {Privilege::kReadMembers,      {true,  true,  true,  true},  "list the members of the job"},
    {Privilege::kReadAnyKey,       {true,  true,  true,  false}, "read any key"},
    {Privilege::kWriteOwnKeys,     {true,  true,  false, false}, "write the keys of its own rank"},
    {Privilege::kProposeRosters,   {true,  true,  false, false}, "propose membership, level or ownership changes"},
    {Privilege::kRequestChanges,   {true,  false, true,  false}, "request a level change, a leave or a rollback"},
    {Privilege::kRevoke,           {true,  false, true,  false}, "revoke"},
    {Privilege::kRegisterAsReader, {true,  false, true,  true},  "register as a reader"},
    {Privilege::kReportEvents,     {true,  true,  true,  false}, "report events to the audit log"},
    {Privilege::kWriteAnyKey,      {true,  false, false, false}, "write any key"},
    {Privilege::kHoldLeases,       {true,  true,  false, false}, "hold leases"},
    // Privileges for connections to a worker.
    {Privilege::kExchangeFactors,  {false, true,  false, false}, "exchange factors and heartbeats"},
    {Privilege::kReadReplicas,     {false, false, true,  true},  "read replicas"},
    // Privileges for requests to `concerto serve`.
    {Privilege::kQuery,            {false, false, true,  true},  "request recommendations, scores or factors"},
    {Privilege::kReadMetrics,      {false, false, true,  false}, "read metrics"},
    {Privilege::kWriteEvents,      {false, false, false, false}, "record events or erase users, which needs the role writer"},
});
// clang-format on

/// A set of store keys and the privilege needed to write them. Writing any other key requires `kWriteAnyKey`.
struct KeySpace {
  enum class Share : std::uint8_t {
    kAll,        ///< Anything may follow the prefix.
    kOfRank,     ///< The prefix is followed by "INDEX/...", with the writer's index.
    kOfUri,      ///< The prefix is followed by the writer's URI.
    kOfName,     ///< The prefix is followed by the writer's `name_in_keys`.
    kUnderName,  ///< The prefix is followed by the writer's `name_in_keys` and "/...".
  };
  std::string_view prefix;
  Privilege privilege;
  Share share;
};
inline constexpr std::array kKeySpaces = std::to_array<KeySpace>({
    {"ranks/", Privilege::kWriteOwnKeys, KeySpace::Share::kOfRank},
    {"details/", Privilege::kWriteOwnKeys, KeySpace::Share::kOfRank},
    {run_keys::kSuspicions, Privilege::kWriteOwnKeys, KeySpace::Share::kOfRank},
    {run_keys::kRanks, Privilege::kWriteOwnKeys, KeySpace::Share::kOfRank},
    {run_keys::kReplicas, Privilege::kWriteOwnKeys, KeySpace::Share::kOfRank},
    {kCertificateRequests, Privilege::kWriteOwnKeys, KeySpace::Share::kOfUri},
    {run_keys::kRosters, Privilege::kProposeRosters, KeySpace::Share::kAll},
    {run_keys::kAnswers, Privilege::kProposeRosters, KeySpace::Share::kAll},
    {run_keys::kRequests, Privilege::kRequestChanges, KeySpace::Share::kAll},
    {run_keys::kRevoked, Privilege::kRevoke, KeySpace::Share::kAll},
    {run_keys::kReaders, Privilege::kRegisterAsReader, KeySpace::Share::kOfName},
    {run_keys::kAuditEvents, Privilege::kReportEvents, KeySpace::Share::kUnderName},
});
/// The key prefixes that `kReadMembers` allows reading. Reading any other key requires `kReadAnyKey`.
inline constexpr std::array kKeysOfMembers = std::to_array<std::string_view>(
    {"job/", "launchers/", run_keys::kRosters, run_keys::kRevoked, run_keys::kReplicas});

/// Returns true if the role has the privilege. Two roles have no column in `kPermissions`: a monitor may only read
/// metrics, and a writer may only make queries and write events.
[[nodiscard]] bool may(Role role, Privilege privilege) noexcept;
/// Returns a rejection message such as "reader 7 may not read metrics".
[[nodiscard]] std::string refusal_of(const std::string& who, Privilege privilege);

/// Returns the privilege needed to read a key, or all keys with that prefix.
[[nodiscard]] Privilege privilege_to_read(std::string_view key) noexcept;
[[nodiscard]] Privilege privilege_to_write(const Identity& who, std::string_view key);

/// Convert a role to and from its name, such as "reader".
[[nodiscard]] std::string_view to_string(Role role) noexcept;
[[nodiscard]] std::optional<Role> parse_role(std::string_view word) noexcept;

/// Convert an identity to and from its name in store keys, such as "reader/7" or "rank/3/1". The name is the part of
/// its URI that follows the job.
[[nodiscard]] std::string name_in_keys(const Identity& identity);
[[nodiscard]] std::optional<Identity> parse_name_in_keys(const std::string& job, std::string_view name);

/// Returns the store key that revokes an identity. Its value is the reason. Once the key exists, the identity may do
/// nothing, except that a worker may still read under `run_keys::kAll` to learn that it was evicted. Launcher 0 and
/// operator 0 (the owner of the job) cannot be revoked.
[[nodiscard]] std::string revocation_key(const Identity& identity);
[[nodiscard]] bool can_be_revoked(const Identity& identity) noexcept;

}  // namespace concerto
