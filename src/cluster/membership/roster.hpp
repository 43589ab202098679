// The membership view (`Roster`), which says who is in a run and which stage the run is in. The views form a chain of
// records in the store. Each is written once, by compare-and-swap on the key of its epoch, by the first worker that has
// a reason to. All workers therefore see the same history. The assignment of blocks to owners follows from that
// history.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

/// The stage of a run. A collective may succeed on some workers and fail on others, so a run enters each stage by
/// writing a membership view.
enum class RunStage : std::uint8_t {
  kStarting,  ///< The members load the data, and get the initial state or that of a checkpoint.
  /// The only stage in which workers can leave and the run can roll back to a checkpoint. Workers join only in this
  /// stage, except to replace an initial worker that was lost while loading.
  kTraining,
  kPublishing,  ///< Every member has the result. The model and the report are written.
  kDone,
};

/// How a membership view differs from its predecessor.
enum class RosterChange : std::uint8_t {
  kFounded,
  kAdvanced,     ///< The run enters `stage`. This is usually the next stage, but a refit returns to `kStarting`.
  kLost,         ///< `subject` is evicted.
  kJoined,       ///< `subject` is a new worker, or a new incarnation of a lost one.
  kLeaving,      ///< `subject` must hand over its blocks.
  kLeft,         ///< `subject` has handed over its blocks and has left.
  kReconnected,  ///< Collectives have failed although all workers are alive.
  kRolledBack,   ///< The run returns to `kStarting`, from the checkpoint `snapshot`.
  kDialed,       ///< The level changes. `order` is a `DialChange` (dial.hpp), and `evidence` is its reason.
  kLeased,       ///< `order` moves blocks to other owners.
};

/// Returns whether the change is an order, which changes levels or block owners but not the members. Code that only
/// tracks the members skips such views.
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
  std::uint32_t epoch = 1;  ///< The number of this view. It is unrelated to training epochs.
  /// The epoch of the last view whose change required new communicators. The views that share this value are called a
  /// formation.
  std::uint32_t formed = 1;
  RunStage stage = RunStage::kStarting;
  std::vector<RosterMember> members;  ///< Sorted by rank number, and never empty. The first member is the coordinator.
  std::string snapshot;               ///< The checkpoint that the run was last rolled back to, or empty.
  /// What a joining worker must know about the start of the run, as arbitrary bytes. In stage `kDone`, it holds the
  /// run's exit status instead.
  std::string note;

  RosterChange change = RosterChange::kFounded;
  RosterMember subject;
  /// The reason for the change in one line, such as "no heartbeat for 4.6 s as seen by ranks 0 and 3". For `kLeaving`
  /// and `kRolledBack`, the name of the operator's request.
  std::string evidence;
  /// For `kLost`, the time from the first sign of failure, or the last sign of life, to the verdict.
  std::chrono::milliseconds took{0};
  std::string order{};  ///< For `kDialed` and `kLeased`, the encoded order. The next view does not inherit it.

  /// Returns whether the workers are still loading, before their first epoch.
  [[nodiscard]] bool is_first_start() const noexcept {
    return stage == RunStage::kStarting && note.empty() && snapshot.empty();
  }
  /// Returns the position of `rank` in `members`, which is the worker's index in collectives.
  [[nodiscard]] std::optional<Rank> index_of(Rank rank) const noexcept;
  [[nodiscard]] bool has(Rank rank, Incarnation incarnation) const noexcept;
  [[nodiscard]] std::vector<Rank> ranks() const;
  friend bool operator==(const Roster&, const Roster&) = default;
};

[[nodiscard]] std::string_view to_string(RunStage stage) noexcept;
[[nodiscard]] std::string_view to_string(RosterChange change) noexcept;
/// Describes the view's change in one line for the user.
[[nodiscard]] std::string describe(const Roster& roster);

/// Returns the name of the operator's request that this view grants, or an empty string.
[[nodiscard]] std::string granted_request(const Roster& roster);

/// Encodes a view for the store, and parses it. Parsing returns nullopt if the bytes are malformed.
[[nodiscard]] std::string encode_roster(const Roster& roster);
[[nodiscard]] std::optional<Roster> parse_roster(std::string_view bytes);

}  // namespace concerto
