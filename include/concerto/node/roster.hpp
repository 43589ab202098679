// Who is in a run, and how far the run is: a chain of records in the store. Each is written once, by compare-and-swap
// on the key of its epoch, by whoever has a reason first; so all ranks see one history. Who owns which block is a
// function of that history (replication/membership.hpp).
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

/// A collective may succeed on some ranks and fail on others, so a run passes from stage to stage by a record.
enum class RunStage : std::uint8_t {
  kStarting,    ///< members load the data, and get the first state or that of a snapshot
  kTraining,    ///< the only stage in which further ranks join, leave, and go back to a snapshot
  kConcluding,  ///< levels but strong: all replicas are equal, and the result is made of them
  kPublishing,  ///< every member has the result; the model and the report are written
  kDone,
};

/// What a record changes.
enum class RosterChange : std::uint8_t {
  kFounded,
  kAdvanced,     ///< to the next stage
  kLost,         ///< `subject` is expelled
  kJoined,       ///< `subject` is new, or a new life of a rank that was lost
  kLeaving,      ///< `subject` is to hand over what it owns
  kLeft,         ///< and has done so
  kReconnected,  ///< collectives have failed though all live
  kRolledBack,   ///< to kStarting, with `snapshot`
  kDialed,       ///< `order` is a DialChange (node/dial.hpp), `evidence` its reason
  kLeased,       ///< `order` gives blocks to other owners
};

/// Does it only give an order to the same members? Whatever follows members passes over it.
[[nodiscard]] constexpr bool is_order(RosterChange change) noexcept {
  return change == RosterChange::kDialed || change == RosterChange::kLeased;
}

struct RosterMember {
  Rank rank = kNoRank;
  Incarnation incarnation = 0;
  bool is_leaving = false;
  friend bool operator==(const RosterMember&, const RosterMember&) = default;
};

struct Roster {
  std::uint32_t epoch = 1;   ///< of membership, not of training
  std::uint32_t formed = 1;  ///< the last epoch whose change needs new communicators
  RunStage stage = RunStage::kStarting;
  std::vector<RosterMember> members;  ///< by rising rank, at least one; the first speaks for the run
  std::string snapshot;               ///< that the run was last rolled back to; empty: none
  std::string note;                   ///< what a rank that joins must know of the start; at most 4 KiB of any bytes

  RosterChange change = RosterChange::kFounded;
  RosterMember subject;
  std::string evidence;               ///< one line: "no heartbeat for 4.6 s at ranks 0 and 3"
  std::chrono::milliseconds took{0};  ///< kLost: from the first sign of it, or the last of life, to the verdict
  std::string order{};                ///< kDialed, kLeased: any bytes; the next roster does not inherit them

  /// Whether the workers are still loading, before their first epoch.
  [[nodiscard]] bool is_first_start() const noexcept {
    return stage == RunStage::kStarting && note.empty() && snapshot.empty();
  }
  /// Its place in `members`, which is its rank in collectives.
  [[nodiscard]] std::optional<Rank> index_of(Rank rank) const noexcept;
  [[nodiscard]] bool has(Rank rank, Incarnation incarnation) const noexcept;
  [[nodiscard]] std::vector<Rank> ranks() const;
  friend bool operator==(const Roster&, const Roster&) = default;
};

[[nodiscard]] std::string_view to_string(RunStage stage) noexcept;
[[nodiscard]] std::string_view to_string(RosterChange change) noexcept;
/// The change in one line, for people.
[[nodiscard]] std::string describe(const Roster& roster);

/// The name of the operator's request that it grants; empty: none.
[[nodiscard]] std::string granted_request(const Roster& roster);

/// For the store, and back; nothing for other bytes.
[[nodiscard]] std::string encode_roster(const Roster& roster);
[[nodiscard]] std::optional<Roster> parse_roster(std::string_view bytes);

}  // namespace concerto
