// What happens to the members of a simulated run (group_run.hpp), and what must come of it.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "cluster/membership/heartbeat.hpp"

namespace concerto::sim {

inline constexpr DetectorLimits kGroupLimits{Tick{1'000}, Tick{2'000}, Tick{3'000}};
inline constexpr Tick kGroupStoreSilence{6'000};
/// No run takes so long.
inline constexpr Tick kGroupHorizon{120'000};

/// A bit for each rank.
using RankMask = std::uint32_t;
inline constexpr RankMask kEveryRank = ~RankMask{0};
[[nodiscard]] constexpr RankMask mask_of(Rank rank) {
  return RankMask{1} << rank;
}

struct Incident {
  enum class Kind : std::uint8_t {
    kKill,
    kFreeze,  ///< stopped, or starved
    kStall,
    kReset,  ///< of connections, which come back
    kMute,   ///< `others` do not hear `ranks`
    kCut,    ///< nor the other way
    kStoreAway,
    kStoreFlaky,  ///< writes are lost or land late, answers are lost or come late
    kWatchHangs,
    kCollectivesFail,
    kJoin,
    kLeave,
    kRollback,
    kGiveUp,
    kCount
  };
  Kind kind = Kind::kKill;
  Tick at{0};
  Tick length{0};
  RankMask ranks = 0;
  RankMask others = 0;
};

struct GroupPlot {
  const char* name = "";
  Rank ranks = 2;
  Rank min_ranks = 1;
  DetectorLimits limits = kGroupLimits;
  Tick store_silence = kGroupStoreSilence;
  RankMask with_channels = kEveryRank;
  bool launchers_tell = true;  ///< of deaths
  bool launchers_witness = true;
  bool launchers_restart = true;
  bool store_ends_before_done = false;
  bool moves_blocks = false;  ///< between epochs, for which the members reconnect
  Tick loads_until{0};
  Tick trains_until{0};
  std::vector<Incident> incidents;

  // Where one thing alone goes wrong, more is known than the invariants.
  RankMask may_be_lost = 0;  ///< in their first lives; kEveryRank: any life
  std::optional<Tick> verdict_by;
  std::optional<bool> finishes = true;
  std::optional<Rank> ends_with;  ///< so many members
};

/// A pure function of the seed. Every other one is a storm: many incidents at once.
[[nodiscard]] GroupPlot draw_group_plot(std::uint64_t seed);

}  // namespace concerto::sim
