// Lets the launcher act as a second observer of failures. It confirms a worker's suspicion only if it has evidence of
// its own. Does no I/O.
//
// A suspect's silence in the store is measured in heartbeats of the suspecting worker, not in seconds. This needs no
// setting, and neither a silent store nor a launcher that is starved of CPU time makes a worker look dead.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "supervise/run_view.hpp"

namespace concerto {

class Witness {
 public:
  /// A request to confirm a suspicion against a worker, or to withdraw the confirmation (see `run_keys::witness`).
  struct SuspicionUpdate {
    IncarnationId suspect;
    std::optional<std::string> evidence;  ///< The value to write, or nullopt to withdraw the confirmation.
  };

  /// Reports that a key was written or deleted. Calls must be in the store's order. Keys other than suspicions and
  /// heartbeats are ignored.
  void observe_key(const std::string& key, bool is_deletion);
  /// Call this before the suspicions are read again from scratch.
  void forget_suspicions() { suspicions_.clear(); }
  /// Returns true if a member suspects another member.
  [[nodiscard]] bool has_suspects(const Roster& roster) const;
  /// Returns the confirmations to write or withdraw since the last call. `is_stopped` says whether an incarnation is a
  /// local process that a signal has suspended.
  [[nodiscard]] std::vector<SuspicionUpdate> review_suspicions(
      const Roster& roster, const std::function<bool(const IncarnationId&)>& is_stopped);

 private:
  using Suspicion = std::pair<Rank, IncarnationId>;  ///< The observer and the suspect.

  [[nodiscard]] static bool is_between_members(const Suspicion& suspicion, const Roster& roster);
  [[nodiscard]] bool is_silent(Rank suspect, Rank observer) const;

  std::set<Suspicion> suspicions_;
  std::uint64_t heartbeats_ = 0;  ///< The number of heartbeats seen from all workers.
  /// For each worker, the values of `heartbeats_` at its last few heartbeats.
  std::map<Rank, std::deque<std::uint64_t>> recent_;
  std::set<IncarnationId> witnessed_;
};

}  // namespace concerto
