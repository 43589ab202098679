// The launcher as second observer: it shares a rank's suspicion only on evidence of its own. Pure.
//
// A suspect's silence in the store is measured in heartbeats of the rank that suspects it, not in seconds. So it needs
// no setting, and neither a silent store nor a starved launcher makes anybody look dead.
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
  /// Of a witness key.
  struct Change {
    LifeId suspect;
    std::optional<std::string> evidence;  ///< nothing: it is taken back
  };

  /// A key was written or deleted, in the store's order. All but suspicions and heartbeats are ignored.
  void take(const std::string& key, bool is_deletion);
  /// Before they are read anew.
  void forget_suspicions() { suspicions_.clear(); }
  /// Whether a member suspects a member.
  [[nodiscard]] bool has_suspects(const Roster& roster) const;
  /// What has changed since the last call. `is_stopped`: whether that life is a process here, stopped by a signal.
  [[nodiscard]] std::vector<Change> review(const Roster& roster, const std::function<bool(const LifeId&)>& is_stopped);

 private:
  using Suspicion = std::pair<Rank, LifeId>;  ///< observer and suspect

  [[nodiscard]] static bool is_among(const Suspicion& suspicion, const Roster& roster);
  [[nodiscard]] bool is_silent(Rank suspect, Rank observer) const;

  std::set<Suspicion> suspicions_;
  std::uint64_t heartbeats_ = 0;                      ///< of all ranks
  std::map<Rank, std::deque<std::uint64_t>> recent_;  ///< which of these were a rank's last few
  std::set<LifeId> witnessed_;
};

}  // namespace concerto
