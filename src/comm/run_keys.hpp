// The store keys through which workers, launchers and operators coordinate the membership of a run. Most are under the
// prefix `kAll`, where nothing is written while the run is in a steady state.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "concerto/base/ids.hpp"

namespace concerto::run_keys {

inline constexpr std::string_view kAll = "run/";

/// Returns "FOLDER/RANK/INCARNATION". `folder` must include the trailing slash.
[[nodiscard]] inline std::string of_life(std::string_view folder, Rank rank, Incarnation life) {
  return std::string(folder).append(std::to_string(rank)).append("/").append(std::to_string(life));
}

// -- Written by workers --
inline constexpr std::string_view kRosters = "run/rosters/";
/// Returns the key of the membership view (roster.hpp) with this number. It is written once, and the keys sort by
/// number.
[[nodiscard]] inline std::string roster(std::uint32_t epoch) {
  const std::string digits = std::to_string(epoch);
  return std::string(kRosters).append(10 - digits.size(), '0') + digits;
}
inline constexpr std::string_view kSuspicions = "run/suspicions/";
/// Returns the key that exists while `observer` suspects that this incarnation of `rank` has failed. Its value
/// describes the evidence.
[[nodiscard]] inline std::string suspicion(Rank observer, Rank rank, Incarnation life) {
  return of_life(std::string(kSuspicions).append(std::to_string(observer)) + '/', rank, life);
}
inline constexpr std::string_view kAnswers = "run/answers/";
/// Returns the key that holds the reason why the request `name` was rejected. A granted request appears in the
/// membership views instead.
[[nodiscard]] inline std::string answer(std::string_view name) {
  return std::string(kAnswers).append(name);
}
/// The prefix of an answer that does not reject the request, but says that the requested state already holds.
inline constexpr std::string_view kIsSoAlready = "so: ";
inline constexpr std::string_view kRanks = "run/ranks/";
/// Returns the key under which an incarnation describes itself when it asks to join.
[[nodiscard]] inline std::string application(Rank rank, Incarnation life) {
  return of_life(kRanks, rank, life) + "/facts";
}
/// Returns the key that holds the reason why this incarnation fails the whole run. The key is ignored unless the
/// incarnation was a member when the key was written.
[[nodiscard]] inline std::string failure_of(Rank rank, Incarnation life) {
  return of_life(kRanks, rank, life) + "/failure";
}
/// Returns the key of a worker's heartbeat. It is rewritten whenever the worker renews its lease, and is therefore not
/// under `kAll`.
[[nodiscard]] inline std::string heartbeat(Rank rank) {
  return std::string("details/").append(std::to_string(rank)) + "/heartbeat";
}

// -- Written by launchers --
inline constexpr std::string_view kDeaths = "run/deaths/";
/// Returns the key that says that the process or the machine of this incarnation has died, and that the job should
/// continue. Its value describes the evidence.
[[nodiscard]] inline std::string death(Rank rank, Incarnation life) {
  return of_life(kDeaths, rank, life);
}
inline constexpr std::string_view kWitnesses = "run/witnesses/";
/// Returns the key that exists while a launcher confirms a suspicion against this incarnation. Its value describes the
/// evidence.
[[nodiscard]] inline std::string witness(Rank rank, Incarnation life) {
  return of_life(kWitnesses, rank, life);
}
/// Holds the value of --min-ranks in decimal, if it was given. A request to leave is rejected if fewer workers would
/// remain.
inline constexpr std::string_view kMinRanks = "run/min-ranks";
/// If this key exists, the job has failed and must not continue. Its value describes the reason.
inline constexpr std::string_view kFailure = "run/failure";

// -- Written by operators --
inline constexpr std::string_view kRequests = "run/requests/";
/// Returns the key of a request. Its value is "leave RANK INCARNATION", "rollback SNAPSHOT" or "level WORDS". `name`
/// identifies the request, and appears in the membership view that grants it. Launchers also write requests to leave.
[[nodiscard]] inline std::string request(std::string_view name) {
  return std::string(kRequests).append(name);
}

/// The prefix of the keys that revoke an identity, followed by its `name_in_keys` (roles.hpp). The value is the reason.
/// The first launcher also writes these keys.
inline constexpr std::string_view kRevoked = "run/revoked/";
/// Appears in the built-in store's message to a revoked client. Programs should test `Failure::is_revoked` instead.
inline constexpr std::string_view kIsRevoked = " is revoked: ";

// -- For readers --
/// The prefix of the keys that ask the workers to listen for readers, followed by the reader's `name_in_keys`. With
/// etcd, the value is the fingerprint of the reader's own certificate authority.
inline constexpr std::string_view kReaders = "run/readers/";
/// The key "replicas/RANK/INCARNATION" holds the address at which that worker listens for readers. With etcd, the
/// address is followed by a space and the fingerprint of the certificate authority that the worker uses for readers.
inline constexpr std::string_view kReplicas = "replicas/";
/// The prefix of the keys that record who was given access, followed by a `name_in_keys`. For an operator or a reader,
/// the first launcher writes the expiry time of the certificate, in seconds since 1970. A joining launcher writes its
/// own key, with the value "0 node N on HOST".
inline constexpr std::string_view kGranted = "granted/";

// -- For the audit log --
/// Holds the absolute path of the audit log on the machine of rank 0.
inline constexpr std::string_view kAuditLog = "run/ranks/0/audit-log";
/// The prefix of the keys that report an audit event, followed by the reporter's `name_in_keys`, a slash and any name.
/// The value is "KIND WHAT". The key is erased once the event has been logged.
inline constexpr std::string_view kAuditEvents = "audit/events/";
/// The first launcher writes the head of the audit log (see `encode_audit_head`) to `kAuditHead`. If it cannot write
/// the log, it puts the reason in `kAuditFailure`.
inline constexpr std::string_view kAuditHead = "audit/head";
inline constexpr std::string_view kAuditFailure = "audit/failure";

}  // namespace concerto::run_keys
