// What goes wrong in a simulated whole run (whole_run.hpp), and how the run must end because of it.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/random/rng.hpp"
#include "cluster/membership/group_end.hpp"
#include "cluster/membership/roster.hpp"
#include "sim/membership/group_plot.hpp"

namespace concerto::sim {

enum class Mishap : std::uint8_t {
  kNone,
  kKilled,  ///< The victim's connections end at once.
  kFrozen,  ///< The victim sends nothing any more, but its connections stay open.
  kStepFails,
  kStoreLost,         ///< The store refuses all workers for good.
  kStoreRestarts,     ///< The store is silent for a while, and then answers some workers sooner than others.
  kStoreFallsSilent,  ///< The store never answers again, and the victim freezes with it.
  kLeaseEnds,         ///< The victim's lease ends although it goes on sending.
  kCount
};

struct WholeRunPlot {
  GroupPlot group;
  std::uint32_t epochs = 1;

  Mishap mishap = Mishap::kNone;
  Rank victim = 0;
  Rank other = 1;
  /// The time from the start of training to the mishap.
  Tick mishap_after{0};
  /// When a stop is requested, counted from the start of training.
  std::optional<Tick> stop_after;
  RankMask stopped = kEveryRank;  ///< The workers that get the request.

  Tick step{0};              ///< The mean duration of a training step.
  bool is_slow_end = false;  ///< Each step of `other` after training takes longer than the heartbeat timeout.
};

[[nodiscard]] WholeRunPlot draw_whole_run_plot(Random random);

/// How a worker has ended.
struct WorkerExit {
  Rank rank = 0;
  Tick at{0};
  std::optional<GroupEnd> end;  ///< Empty if the worker has finished the run.
};

/// Returns the first promise that is broken by the exits of the workers that were neither killed nor frozen.
/// `mishap` is the time of the mishap, or empty if the run was over first.
[[nodiscard]] std::optional<std::string> check_exits(const WholeRunPlot& plot, std::optional<Tick> mishap,
                                                     std::span<const WorkerExit> exits);

}  // namespace concerto::sim
