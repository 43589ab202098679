// Draws the plot of a whole run and checks how its workers end.
#include "sim/membership/whole_run_plot.hpp"

#include <array>
#include <utility>

#include <fmt/format.h>

#include "cluster/membership/peer_monitor.hpp"

namespace concerto::sim {
namespace {

constexpr std::array<const char*, static_cast<std::size_t>(Mishap::kCount)> kMishapNames{
    "nothing",           "a worker is killed", "a worker freezes",       "a step fails",
    "the store is lost", "the store restarts", "the store falls silent", "a lease ends"};

constexpr Tick kStoreSilence{16'000};
/// How long the news of a failure may take to end all workers, on top of the configured limits.
constexpr Tick kNewsWithin{1'500};

bool names_rank(const std::string& message, Rank rank) {
  return message.contains(fmt::format("rank {}", rank));
}

/// Checks the failure of a worker, `took` after the mishap. Returns what is wrong with it, or nullptr.
const char* fault_of_failure(const WholeRunPlot& plot, Rank rank, const FailRun& why, Tick took) {
  const std::string& message = why.failure.message;
  const bool is_lost = plot.mishap == Mishap::kKilled || plot.mishap == Mishap::kFrozen;
  const bool has_culprit = is_lost || plot.mishap == Mishap::kStepFails;
  if (why.blamed != (has_culprit ? plot.victim : kNoRank)) return "blames the wrong worker";
  if (has_culprit && rank != plot.victim && !names_rank(message, plot.victim)) return "does not name the culprit";

  const bool names_store = message.starts_with("the rendezvous store was lost");
  Tick limit{0};
  switch (plot.mishap) {
    case Mishap::kKilled:
    case Mishap::kFrozen:
      limit = plot.group.limits.dead_after;
      break;
    case Mishap::kStepFails:
      break;
    case Mishap::kStoreLost:
      if (!names_store) return "does not name the store";
      break;
    case Mishap::kStoreFallsSilent:
      if (!names_store) return "does not name the store";
      limit = kStoreSilence;
      break;
    default:
      return "fails although the run could go on";
  }
  return took > limit + kNewsWithin ? "learns of the failure late" : nullptr;
}

/// Returns what is wrong with the exit of one worker, or nullptr.
const char* fault_of_exit(const WholeRunPlot& plot, std::optional<Tick> mishap, const WorkerExit& exit) {
  if (!exit.end) {
    const bool is_harmless = plot.mishap == Mishap::kStoreRestarts || plot.mishap == Mishap::kLeaseEnds;
    return mishap && !is_harmless ? "finishes a run that cannot finish" : nullptr;
  }
  if (exit.end->kind != GroupEnd::Kind::kFailed) return "believes that the others go on";
  const FailRun& why = exit.end->why;
  if (why.is_stopped) return "ends without a result, although training has begun";
  if (!mishap) return "fails although nothing has gone wrong";
  return fault_of_failure(plot, exit.rank, why, exit.at - *mishap);
}

}  // namespace

WholeRunPlot draw_whole_run_plot(Random random) {
  WholeRunPlot plot;
  GroupPlot& group = plot.group;
  group.ranks = static_cast<Rank>(2 + random.below(4));
  group.min_ranks = 0;
  group.limits = {};
  group.store_silence = kStoreSilence;
  group.launchers_witness = false;
  // Workers without a heartbeat channel are heard through the store.
  if (random.below(2) == 0) group.with_channels = random.below(2) == 0 ? 0 : random();

  // The most common case is that nothing goes wrong.
  if (random.below(4) > 0) plot.mishap = static_cast<Mishap>(random.below(kMishapNames.size()));
  group.name = kMishapNames[static_cast<std::size_t>(plot.mishap)];
  plot.victim = static_cast<Rank>(random.below(group.ranks));
  plot.other = static_cast<Rank>((plot.victim + 1 + random.below(group.ranks - 1)) % group.ranks);
  plot.mishap_after = Tick(random.below(500U << random.below(5)));
  if (plot.mishap == Mishap::kNone && random.below(3) == 0) plot.stop_after = Tick(random.below(5'000));
  if (random.below(2) == 0) plot.stopped = mask_of(static_cast<Rank>(random.below(group.ranks)));
  plot.step = Tick(20 + random.below(381));
  plot.is_slow_end = random.below(4) == 0;
  plot.epochs = static_cast<std::uint32_t>(1 + random.below(4));
  return plot;
}

std::optional<std::string> check_exits(const WholeRunPlot& plot, std::optional<Tick> mishap,
                                       std::span<const WorkerExit> exits) {
  const auto manner = [](const WorkerExit& exit) { return std::pair(!exit.end, exit.end && exit.end->why.is_stopped); };
  for (const WorkerExit& exit : exits) {
    const char* const fault = manner(exit) != manner(exits.front()) ? "ends differently from another worker"
                                                                    : fault_of_exit(plot, mishap, exit);
    if (fault == nullptr) continue;
    return fmt::format("rank {} {}, at {} ms: {}", exit.rank, fault, exit.at.count(),
                       exit.end ? exit.end->why.failure.message : "it has finished");
  }
  return std::nullopt;
}

}  // namespace concerto::sim
