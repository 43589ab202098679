// Draws the plot of a whole run and checks how its workers end.
#include "sim/membership/whole_run_plot.hpp"

#include <array>
#include <utility>

#include <fmt/format.h>

#include "cluster/membership/peer_monitor.hpp"
#include "support/memberships.hpp"

namespace concerto::sim {
namespace {

constexpr std::array<const char*, static_cast<std::size_t>(Mishap::kCount)> kMishapNames{
    "nothing",           "a worker is killed",  "a worker freezes",   "two workers are not connected", "a step fails",
    "the store is lost", "a connection is cut", "the store restarts", "the store falls silent",        "a lease ends"};

constexpr Tick kConnectWithin{9'000};
constexpr Tick kStoreSilence{16'000};
/// How long the news of a failure may take to end all workers, on top of the configured limits.
constexpr Tick kNewsWithin{1'500};

/// Configures the nodes as AsynchronousTraining does for the founders of a run that survives no loss.
void draw_whole_run_nodes(Random& random, WholeRunPlot& plot) {
  const Rank ranks = plot.group.ranks;
  AsynchronousOptions& node = plot.node;
  node.is_adding = random.below(2) == 0;
  node.epochs = static_cast<SweepClock>(1 + random.below(4));
  node.levels.fill(random.below(2) == 0 ? TableLevel{Level::kEventual, 0} : TableLevel{Level::kBounded, 1});
  node.judge.connect_within = kConnectWithin;
  node.judge.retry_for = Tick{3'000};
  node.replicator.ranks = ranks;
  node.replicator.founders.assign(ranks, 1);
  node.replicator.window_bytes = 100 * (1 + random.below(4));
  node.replicator.has_turns = node.replicator.has_ordered_links = true;
  node.replicator.defers_puts = random.below(2) == 0;

  const std::uint64_t items = 1 + random.below(4);
  const std::uint64_t users = 1 + random.below(4);
  std::vector<PlacedBlock> placed;
  for (std::uint64_t b = 0; b < items + users; ++b) {
    const bool is_item = b < items;
    plot.blocks.push_back(
        {is_item ? Side::kItems : Side::kUsers, 100, node.is_adding && is_item, is_item || !node.is_adding});
    placed.push_back({b + 1, 1.0});
    node.weights.push_back(1);
  }
  plot.record = first_membership(placed, node.replicator.founders);
}

bool names_rank(const std::string& message, Rank rank) {
  return message.contains(fmt::format("rank {}", rank));
}

bool is_about_connecting(const std::string& message) {
  return message.contains("could not connect");
}

/// Checks the failure of a worker, `took` after the mishap. Returns what is wrong with it, or nullptr.
const char* fault_of_failure(const WholeRunPlot& plot, Rank rank, const FailRun& why, Tick took) {
  const std::string& message = why.failure.message;
  const bool is_lost = plot.mishap == Mishap::kKilled || plot.mishap == Mishap::kFrozen;
  const bool has_culprit = is_lost || plot.mishap == Mishap::kStepFails;
  // If the victim dies before it is connected, the missing connection may be noticed first. That blames nobody, but
  // the message must still name the victim.
  const bool is_missed = is_lost && is_about_connecting(message);
  if (why.blamed != (has_culprit && !is_missed ? plot.victim : kNoRank)) return "blames the wrong worker";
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
      if (!names_store && !is_about_connecting(message)) return "does not name the store";
      limit = kStoreSilence;
      break;
    case Mishap::kUnreached:
      if (!names_rank(message, plot.victim) || !names_rank(message, plot.other) || !message.contains(kWorkerAddress)) {
        return "does not say who was to connect where";
      }
      return took > kConnectWithin ? "waits too long for a connection" : nullptr;
    default:
      return "fails although the run could go on";
  }
  return took > limit + kNewsWithin ? "learns of the failure late" : nullptr;
}

/// Returns what is wrong with the exit of one worker, or nullptr.
const char* fault_of_exit(const WholeRunPlot& plot, const WholeRunTimes& times, const WorkerExit& exit) {
  if (!exit.end) {
    const bool is_harmless =
        plot.mishap == Mishap::kCut || plot.mishap == Mishap::kStoreRestarts || plot.mishap == Mishap::kLeaseEnds;
    return times.mishap && !is_harmless ? "finishes a run that cannot finish" : nullptr;
  }
  if (exit.end->kind != GroupEnd::Kind::kFailed) return "believes that the others go on";
  const FailRun& why = exit.end->why;
  if (why.is_stopped) {
    if (!times.stop) return "stops without a request";
    if (why.blamed != kNoRank) return "blames a worker for a stop";
    const bool is_late = plot.mishap == Mishap::kUnreached && exit.at > *times.stop + kNewsWithin;
    return is_late ? "goes on waiting after a stop request" : nullptr;
  }
  if (!times.mishap) return "fails although nothing has gone wrong";
  return fault_of_failure(plot, exit.rank, why, exit.at - *times.mishap);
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
  if (plot.mishap != Mishap::kUnreached) {
    // The collectives after training are so brief that few mishaps would meet them by chance.
    const bool is_after_training = plot.mishap != Mishap::kCut && random.below(4) == 0;
    if (is_after_training) plot.mishap_stage = RunStage::kConcluding;
    plot.mishap_after = Tick(random.below(is_after_training ? 300 : 500U << random.below(5)));
  }
  const bool may_stop =
      plot.mishap == Mishap::kNone || plot.mishap == Mishap::kUnreached || plot.mishap == Mishap::kCut;
  if (may_stop && random.below(3) == 0) plot.stop_after = Tick(random.below(5'000));
  if (random.below(2) == 0) plot.stopped = mask_of(static_cast<Rank>(random.below(group.ranks)));
  plot.queue_length = random.below(2) == 0 ? 1'000'000 : static_cast<std::uint32_t>(1 + random.below(4));
  plot.step = Tick(20 + random.below(381));
  plot.is_slow_end = random.below(4) == 0;
  draw_whole_run_nodes(random, plot);
  return plot;
}

std::optional<std::string> check_exits(const WholeRunPlot& plot, const WholeRunTimes& times,
                                       std::span<const WorkerExit> exits) {
  const auto manner = [](const WorkerExit& exit) { return std::pair(!exit.end, exit.end && exit.end->why.is_stopped); };
  for (const WorkerExit& exit : exits) {
    const char* const fault = manner(exit) != manner(exits.front()) ? "ends differently from another worker"
                                                                    : fault_of_exit(plot, times, exit);
    if (fault == nullptr) continue;
    return fmt::format("rank {} {}, at {} ms: {}", exit.rank, fault, exit.at.count(),
                       exit.end ? exit.end->why.failure.message : "it has finished");
  }
  return std::nullopt;
}

}  // namespace concerto::sim
