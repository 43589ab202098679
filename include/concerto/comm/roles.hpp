// Who may do what. The store, the channels of ranks and `concerto serve` decide by the one table here, and etcd's roles
// are made of it. What it does not allow is refused.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "concerto/comm/identity.hpp"
#include "concerto/comm/run_keys.hpp"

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
  std::array<bool, kRoles.size()> roles;  ///< as in kRoles
  std::string_view words;                 ///< after "may"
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
    // At a rank.
    {Privilege::kExchangeFactors,  {false, true,  false, false}, "exchange factors and heartbeats"},
    {Privilege::kReadReplicas,     {false, false, true,  true},  "read replicas"},
    // At `concerto serve`.
    {Privilege::kQuery,            {false, false, true,  true},  "request recommendations, scores or factors"},
    {Privilege::kReadMetrics,      {false, false, true,  false}, "read metrics"},
    {Privilege::kWriteEvents,      {false, false, false, false}, "record events or erase users, which needs the role writer"},
});
// clang-format on

/// The keys that a privilege writes. All others are kWriteAnyKey's.
struct KeySpace {
  enum class Share : std::uint8_t {
    kAll,        ///< whatever follows the prefix
    kOfRank,     ///< "INDEX/..."
    kOfUri,      ///< the writer's URI
    kOfName,     ///< its name_in_keys
    kUnderName,  ///< that, and "/..."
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
/// The keys that kReadMembers reads. All others are kReadAnyKey's.
inline constexpr std::array kKeysOfMembers = std::to_array<std::string_view>(
    {"job/", "launchers/", run_keys::kRosters, run_keys::kRevoked, run_keys::kReplicas});

/// A monitor has no column, and may only read metrics. Neither has a writer, who may make queries and write events.
[[nodiscard]] bool may(Role role, Privilege privilege) noexcept;
/// "reader 7 may not read metrics"
[[nodiscard]] std::string refusal_of(const std::string& who, Privilege privilege);

/// Of a key, or of all with that prefix.
[[nodiscard]] Privilege privilege_to_read(std::string_view key) noexcept;
[[nodiscard]] Privilege privilege_to_write(const Identity& who, std::string_view key);

/// "reader", and back.
[[nodiscard]] std::string_view to_string(Role role) noexcept;
[[nodiscard]] std::optional<Role> parse_role(std::string_view word) noexcept;

/// "reader/7", "rank/3/1": its URI after the job; and back.
[[nodiscard]] std::string name_in_keys(const Identity& identity);
[[nodiscard]] std::optional<Identity> parse_name_in_keys(const std::string& job, std::string_view name);

/// Once that key is there, which holds the reason, its identity may do nothing. A rank may still read under
/// run_keys::kAll, by which it learns that it is out. Launcher 0 and operator 0, the owner of the job, stay.
[[nodiscard]] std::string revocation_key(const Identity& identity);
[[nodiscard]] bool can_be_revoked(const Identity& identity) noexcept;

}  // namespace concerto
