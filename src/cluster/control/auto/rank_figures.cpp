// Computes the moving averages of a worker's measurements, and encodes them for sending.
#include "cluster/control/auto/rank_figures.hpp"

#include <algorithm>
#include <cmath>

#include "base/codec/record.hpp"
#include "cluster/async/protocol/asynchronous.hpp"

namespace concerto {
namespace {

// The number of sweeps after which a measurement's weight has decayed to 1/e. Speed and delay show in every step, so
// they use `kShortMemory`. Waiting comes in bursts, so it needs `kLongMemory`.
constexpr double kShortMemory = 0.5;
constexpr double kLongMemory = 2.0;
constexpr double kLargestFigure = 1e18;

std::array<double*, 11> rank_figure_fields(RankFigures& f) {
  return {&f.sweeps,        &f.compute.front(), &f.compute.back(), &f.waiting.front(), &f.waiting.back(),
          &f.drift.front(), &f.drift.back(),    &f.delay,          &f.bytes,           &f.lag,
          &f.damped};
}

}  // namespace

std::vector<std::byte> encode_rank_figures(RankFigures figures) {
  std::vector<std::byte> bytes;
  append_fields(bytes, figures.setting);
  for (const double* number : rank_figure_fields(figures)) {
    // The receiver would reject a NaN or a value out of range by cutting the connection.
    append_fields(bytes, std::isnan(*number) ? kLargestFigure : std::clamp(*number, 0.0, kLargestFigure));
  }
  return bytes;
}

std::optional<RankFigures> parse_rank_figures(std::span<const std::byte> bytes) {
  RecordDecoder fields(bytes);
  RankFigures figures;
  fields(figures.setting);
  for (double* number : rank_figure_fields(figures)) {
    fields(*number);
    fields.require(*number >= 0.0 && *number <= kLargestFigure);
  }
  return fields.is_whole() ? std::optional(figures) : std::nullopt;
}

StepSample sample_step(const AsynchronousNode& node, const AsynchronousOptions& options,
                       std::span<const ReplicatedBlock> blocks, const BlockStep& step) {
  const Replicator& replicator = node.replicator();
  StepSample sample{.table = step.table, .setting = node.history().at(step.clock).first};
  SweepClock oldest = node.need(step);
  for (const BlockId b : step.blocks) {
    sample.work += static_cast<double>(options.weights[b]);
    if (options.is_adding) oldest = std::min(oldest, replicator.clock(b));
  }
  for (BlockId b = 0; b < blocks.size(); ++b) {
    if (options.is_adding ? blocks[b].has_many_writers : replicator.owns(b)) {
      sample.own_work[static_cast<std::size_t>(blocks[b].table)] += static_cast<double>(options.weights[b]);
    }
    if (!options.is_adding && blocks[b].table != step.table) oldest = std::min(oldest, replicator.clock(b));
  }
  sample.lag = node.need(step) - oldest;
  return sample;
}

void RankMeter::stepped(const StepSample& step, double seconds) {
  if (step.work <= 0.0) return;
  if (step.setting != last_.setting) sweeps_ = 0.0;
  last_ = step;
  const auto table = static_cast<std::size_t>(step.table);
  const double of_half_sweep = step.work / std::max(step.work, step.own_work[table]);
  const double of_sweep = step.work / std::max(step.work, step.own_work[0] + step.own_work[1]);
  const double kept = std::exp(-of_sweep / kLongMemory);
  pace_[table].add(seconds, step.work, std::exp(-of_half_sweep / kShortMemory));
  delay_.add(0.0, 0.0, std::exp(-of_sweep / kShortMemory));
  bytes_.add(0.0, of_sweep, kept);
  lag_.add(step.lag * of_sweep, of_sweep, kept);
  damped_.add(0.0, 0.0, kept);
  // Waiting in a setting's first sweep is a cost of the change, not of the setting.
  if (sweeps_ < 1.0) waiting_.fill({0.0, 1.0});
  for (Ratio& waiting : waiting_) waiting.add(0.0, of_sweep, kept);
  sweeps_ += of_sweep;
}

void RankMeter::waited(Side table, double seconds) {
  if (sweeps_ >= 1.0) waiting_[static_cast<std::size_t>(table)].add(seconds, 0.0);
}

void RankMeter::acknowledged(double seconds, std::uint64_t count) {
  delay_.add(seconds, static_cast<double>(count));
}

void RankMeter::sent(std::uint64_t bytes) {
  bytes_.add(static_cast<double>(bytes), 0.0);
}

void RankMeter::merged(std::uint32_t unseen) {
  damped_.add(1.0 - 1.0 / std::max(1U, unseen), 1.0);
}

RankFigures RankMeter::figures() const {
  RankFigures figures{.setting = last_.setting,
                      .sweeps = sweeps_,
                      .delay = delay_.value(),
                      .bytes = bytes_.value(),
                      .lag = lag_.value(),
                      .damped = damped_.value()};
  for (std::size_t t = 0; t < 2; ++t) {
    figures.compute[t] = pace_[pace_[t].weight > 0.0 ? t : 1 - t].value() * last_.own_work[t];
    figures.waiting[t] = waiting_[t].value();
  }
  return figures;
}

}  // namespace concerto
