// The keys of a job's store by which ranks, launchers and operators speak of a run's members. All lie under one prefix,
// which is quiet while nothing happens.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "concerto/base/ids.hpp"

namespace concerto::run_keys {

inline constexpr std::string_view kAll = "run/";

/// "FOLDER/RANK/LIFE"; `folder` ends with its slash.
[[nodiscard]] inline std::string of_life(std::string_view folder, Rank rank, Incarnation life) {
  return std::string(folder).append(std::to_string(rank)).append("/").append(std::to_string(life));
}

// -- by ranks --
inline constexpr std::string_view kRosters = "run/rosters/";
/// node/roster.hpp. Written once; keys sort by epoch.
[[nodiscard]] inline std::string roster(std::uint32_t epoch) {
  const std::string digits = std::to_string(epoch);
  return std::string(kRosters).append(10 - digits.size(), '0') + digits;
}
inline constexpr std::string_view kSuspicions = "run/suspicions/";
/// There while `observer` misses that life of `rank`; holds the evidence in words.
[[nodiscard]] inline std::string suspicion(Rank observer, Rank rank, Incarnation life) {
  return of_life(std::string(kSuspicions).append(std::to_string(observer)) + '/', rank, life);
}
inline constexpr std::string_view kAnswers = "run/answers/";
/// Why the request of that name is refused. One that is granted shows in the rosters.
[[nodiscard]] inline std::string answer(std::string_view name) {
  return std::string(kAnswers).append(name);
}
/// Begins an answer that is no refusal: what is asked for is so already.
inline constexpr std::string_view kIsSoAlready = "so: ";
inline constexpr std::string_view kRanks = "run/ranks/";
/// What a life that asks to join says of itself.
[[nodiscard]] inline std::string application(Rank rank, Incarnation life) {
  return of_life(kRanks, rank, life) + "/facts";
}
/// Why that life ends the run for all. Void unless it was a member when this was written.
[[nodiscard]] inline std::string failure_of(Rank rank, Incarnation life) {
  return of_life(kRanks, rank, life) + "/failure";
}
/// Written anew with each renewal of the rank's lease, and so not under kAll.
[[nodiscard]] inline std::string heartbeat(Rank rank) {
  return std::string("details/").append(std::to_string(rank)) + "/heartbeat";
}

// -- by launchers --
inline constexpr std::string_view kDeaths = "run/deaths/";
/// That life is over, with its process or its machine, and the job is to go on; holds the evidence in words.
[[nodiscard]] inline std::string death(Rank rank, Incarnation life) {
  return of_life(kDeaths, rank, life);
}
inline constexpr std::string_view kWitnesses = "run/witnesses/";
/// There while a launcher shares a suspicion; holds the evidence in words.
[[nodiscard]] inline std::string witness(Rank rank, Incarnation life) {
  return of_life(kWitnesses, rank, life);
}
/// --min-ranks in decimal, where it is given: no rank leaves a run that has no more.
inline constexpr std::string_view kMinRanks = "run/min-ranks";
/// The job has failed, for this reason in words: nobody goes on.
inline constexpr std::string_view kFailure = "run/failure";

// -- by operators --
inline constexpr std::string_view kRequests = "run/requests/";
/// "leave RANK INCARNATION", "rollback SNAPSHOT" or "level WORDS". `name` is drawn; the roster that grants it has it.
[[nodiscard]] inline std::string request(std::string_view name) {
  return std::string(kRequests).append(name);
}

/// Then a name_in_keys (roles.hpp); also by the first launcher. Holds the reason.
inline constexpr std::string_view kRevoked = "run/revoked/";
/// Marks the built-in store's refusal of a revoked client. It is part of the protocol, and must not be reworded.
inline constexpr std::string_view kIsRevoked = " is revoked: ";

// -- for readers --
/// Then a name_in_keys: ranks are to listen. With etcd it holds the fingerprint of the reader's own authority.
inline constexpr std::string_view kReaders = "run/readers/";
/// "replicas/RANK/LIFE" holds where that life listens for them, and with etcd after a space its authority for that.
inline constexpr std::string_view kReplicas = "replicas/";
/// Then a name_in_keys, by the first launcher: until when its certificate is good, in seconds since 1970.
inline constexpr std::string_view kGranted = "granted/";

// -- for the audit log --
/// Its absolute path on the machine of rank 0.
inline constexpr std::string_view kAuditLog = "run/ranks/0/audit-log";
/// Then the reporter's name_in_keys, a slash and any name; holds "KIND WHAT". Erased when it is logged.
inline constexpr std::string_view kAuditEvents = "audit/events/";
/// By the first launcher: encode_audit_head of the newest record, or why it does not write the log.
inline constexpr std::string_view kAuditHead = "audit/head";
inline constexpr std::string_view kAuditFailure = "audit/failure";

}  // namespace concerto::run_keys
