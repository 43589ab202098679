// Tells a slow worker from a slow network (see waiting_advice.hpp). A slow worker computes while the others wait. With
// a slow network, all workers wait and their cores are idle.
#include "cluster/metrics/waiting_advice.hpp"

#include <algorithm>
#include <vector>

#include <fmt/format.h>

namespace concerto {
namespace {

double measured_seconds(const monitor::WorkerState& worker) {
  return worker.progress.compute_seconds + worker.progress.waiting_seconds;
}

double busy_fraction(const monitor::WorkerState& worker) {
  return worker.progress.compute_seconds / measured_seconds(worker);
}

bool can_switch_to_auto(const Config& config) {
  return config.replication.control == "fixed" && config.replication.placement == "ring";
}

}  // namespace

std::string waiting_advice(const Config& config, const monitor::JobState& state, const JobConditions& job) {
  std::vector<monitor::WorkerState> workers = state.workers;
  std::erase_if(workers, [](const auto& one) { return measured_seconds(one) < kShortestAdvisedSeconds; });
  if (workers.size() < 2 || !state.run || config.compute.deterministic) return {};
  std::ranges::sort(workers, {}, busy_fraction);
  const monitor::WorkerState& busiest = workers.back();
  const double most = busy_fraction(busiest);
  const double typical = busy_fraction(workers[(workers.size() - 2) / 2]);
  if (most >= 0.5) {
    // At a relaxed level, deadlines shorten the other workers' waits, so the busiest worker's recent speed decides.
    const bool is_late = !state.run->is_synchronous && most >= 0.75 && busiest.slowdown >= 2.0;
    if (!(most >= 1.8 * typical || is_late) || !can_switch_to_auto(config)) return {};
    return fmt::format(R"(rank {} was slow, and the other workers waited {:.0f}% of the time; )"
                       R"(to balance the load, set replication.control = "auto")",
                       busiest.progress.rank, 100 * (1 - typical));
  }
  // Exclude two other causes of waiting. Small transfers are limited by latency, and after a failure all workers wait
  // until it is detected.
  constexpr std::uint64_t kLeastBytesPerEpoch = 32 << 10;
  const bool is_network = job.has_network && job.processor_load < 0.5 && !state.changes.contains(RosterChange::kLost) &&
                          busiest.progress.bytes_sent >= kLeastBytesPerEpoch * state.run->epoch;
  if (!is_network || !job.can_send_changes || config.replication.precision == "int8" || config.solver.kind == "sgd" ||
      config.replication.collective == "grams")
    return {};
  return fmt::format(R"(the workers waited for the network {:.0f}% of the time; )"
                     R"(to send fewer bytes, set replication.precision = "int8")",
                     100 * (1 - most));
}

}  // namespace concerto
