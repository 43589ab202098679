// Keeps and gathers the measurements of the relaxed levels (see relaxed_meter.hpp).
#include "cluster/metrics/relaxed_meter.hpp"

#include <algorithm>
#include <chrono>
#include <ranges>
#include <span>
#include <utility>

#include "monitor/worker_meter.hpp"

namespace concerto {
namespace {

constexpr std::size_t kMostIndexValues = 256;
constexpr std::size_t kMostSynchronizations = 1000;

/// Returns the largest of each group of `size` consecutive values.
std::vector<double> largest_of_groups(std::span<const double> values, std::size_t size) {
  return std::ranges::to<std::vector>(values | std::views::chunk(size) | std::views::transform(std::ranges::max));
}

}  // namespace

RelaxedMeter::RelaxedMeter(std::function<double()> clock, double sample_seconds, monitor::WorkerMeter* live)
    : clock_(std::move(clock)), sample_seconds_(sample_seconds), live_(live) {}

void RelaxedMeter::record_message(const PeerMessage& message, std::size_t head_bytes) {
  bytes_[kStatus] += head_bytes;
  if (!message.piece) return;
  const PieceSlot& slot = message.piece->slot;
  bytes_.at(slot.has_rows() || slot.kind == RoundKind::kSamples ? kRows : kSums) += message.piece->bytes();
}

void RelaxedMeter::record_figures(const DeadlineFigures& figures) {
  lags_.resize(std::max(lags_.size(), figures.lags.size()));
  std::ranges::transform(figures.lags, lags_, lags_.begin(), std::plus());
  if (live_ != nullptr && !figures.lags.empty())
    live_->record_staleness(static_cast<std::uint32_t>(figures.lags.size() - 1));
  for (const double delay : figures.delays)
    delays_.add(std::chrono::duration_cast<std::chrono::nanoseconds>(std::chrono::duration<double>(delay)));
  held_seconds_ += figures.held_seconds;
  longest_absence_ = std::max(longest_absence_, figures.longest_absence);
}

void RelaxedMeter::record_drift(double drift) {
  peak_drift_ = std::max(peak_drift_, drift);
  if (sample_seconds_ == 0.0) return;
  const double now = clock_();
  while (now / sample_seconds_ >= kMostIndexValues) {
    drifts_ = largest_of_groups(drifts_, 2);
    sample_seconds_ *= 2;
  }
  drifts_.resize(std::max(drifts_.size(), static_cast<std::size_t>(now / sample_seconds_) + 1));
  drifts_.back() = std::max(drifts_.back(), std::min(drift, 1.0));
  if (live_ != nullptr) live_->record_consistency(1.0 - drifts_.back());
}

void RelaxedMeter::begin_synchronization(double drift) {
  const bool is_under_way = !synchronizations_.empty() && synchronizations_.back().duration_ms < 0.0;
  if (!is_under_way) synchronizations_.push_back({clock_(), drift});
}

void RelaxedMeter::end_synchronization() {
  if (synchronizations_.empty() || synchronizations_.back().duration_ms >= 0.0) return;
  synchronizations_.back().duration_ms = 1000.0 * (clock_() - synchronizations_.back().seconds);
}

void RelaxedMeter::gather(const data::Team& team, ReplicationFacts& facts) const {
  ConsistencyMetrics& metrics = facts.consistency.emplace();
  metrics.blocked_seconds = team.gather(std::max(0.0, facts.seconds - facts.compute_seconds));
  metrics.compute_seconds = team.gather(facts.compute_seconds);
  metrics.lags = lags_;
  metrics.lags.resize(team.max(lags_.size()));
  team.reduce(std::span(metrics.lags));
  auto bytes = bytes_;
  team.reduce(std::span<std::uint64_t>(bytes));
  metrics.bytes_by_kind = {{"rows", bytes[kRows]}, {"sums", bytes[kSums]}, {"status", bytes[kStatus]}};
  DurationHistogram delays;
  for (const DurationHistogram& one : team.gather(delays_)) delays.add(one);
  metrics.propagation_samples = delays.samples();
  metrics.propagation_p50_ms = delays.quantile_ms(0.5);
  metrics.propagation_p99_ms = delays.quantile_ms(0.99);

  const double interval = std::ranges::max(team.gather(sample_seconds_));
  std::vector<double> drifts =
      interval > 0.0 ? largest_of_groups(drifts_, static_cast<std::size_t>(interval / sample_seconds_)) : drifts_;
  drifts.resize(team.max(drifts.size()));
  team.reduce(std::span(drifts));
  for (std::size_t k = 0; k < drifts.size(); ++k)
    metrics.consistency_index.emplace_back(static_cast<double>(k) * interval,
                                           1.0 - drifts[k] / static_cast<double>(team.size()));

  SentinelFacts& sentinel = facts.sentinel;
  sentinel.peak_drift = std::ranges::max(team.gather(peak_drift_));
  sentinel.longest_ms = 1000.0 * std::ranges::max(team.gather(longest_absence_));
  sentinel.stopped_seconds = std::ranges::max(team.gather(held_seconds_));
  sentinel.synchronizations = std::ranges::to<std::vector>(std::views::join(team.gather(synchronizations_)));
  std::ranges::sort(sentinel.synchronizations, {}, &SentinelFacts::ForcedSynchronization::seconds);
  sentinel.synchronization_count = sentinel.synchronizations.size();
  sentinel.synchronizations.resize(std::min(sentinel.synchronizations.size(), kMostSynchronizations));
}

}  // namespace concerto
