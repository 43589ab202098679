// Steps that last as long as they are to (see pace.hpp).
#include "cluster/metrics/pace.hpp"

#include <algorithm>
#include <ctime>
#include <thread>
#include <utility>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

using std::chrono::nanoseconds;

/// A step that loses more than this and more than its own length was interrupted, for example by SIGSTOP.
constexpr double kInterruptionSeconds = 0.5;

double seconds(nanoseconds time) {
  return std::chrono::duration<double>(time).count();
}

nanoseconds as_nanoseconds(double time) {
  return std::chrono::duration_cast<nanoseconds>(std::chrono::duration<double>(time));
}

EmulationConfig::Phase phase_at(const EmulationConfig& emulation, double time) {
  const auto next = std::ranges::upper_bound(emulation.phases, time, {}, &EmulationConfig::Phase::from_seconds);
  if (next != emulation.phases.begin()) return *(next - 1);
  return {0.0, emulation.slow_ranks, emulation.slow_factor, emulation.slow_share};
}

Pace::Clocks clocks_of_the_machine() {
  const auto now = [] { return nanoseconds(std::chrono::steady_clock::now().time_since_epoch()); };
  const auto cpu = [] {
    timespec time{};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return std::chrono::seconds(time.tv_sec) + nanoseconds(time.tv_nsec);
  };
  const auto sleep_until = [](nanoseconds time) {
    std::this_thread::sleep_until(std::chrono::steady_clock::time_point(time));
  };
  return {now, cpu, sleep_until};
}

}  // namespace

double slowness(const EmulationConfig& emulation, Rank rank, Rank ranks, std::uint32_t sweep, Side side,
                double at_seconds) noexcept {
  const EmulationConfig::Phase phase = phase_at(emulation, at_seconds);
  const Rank first = phase.first_slow_rank.value_or(ranks - std::min(ranks, phase.slow_ranks));
  if (rank < first || rank - first >= phase.slow_ranks || rank >= ranks) return 1.0;
  const std::uint64_t half_sweep = std::uint64_t{sweep} << 1 | static_cast<std::uint64_t>(side);
  Random random(emulation.seed, std::uint64_t{rank} << 40 | half_sweep);
  return random.uniform() < phase.slow_share ? phase.slow_factor : 1.0;
}

/// Time is divided into cycles, each of which has one pause at a random place.
double with_pauses(const EmulationConfig& emulation, Rank rank, double from_seconds, double seconds) noexcept {
  if (emulation.pause_seconds == 0.0) return seconds;
  constexpr double kShortestPause = 1e-3;  // It bounds the number of cycles in a step.
  const double pause = std::max(emulation.pause_seconds, kShortestPause);
  const double cycle = pause / emulation.pause_share;
  for (auto number = static_cast<std::uint64_t>(from_seconds / cycle);; ++number) {
    Random random(~emulation.seed, std::uint64_t{rank} << 40 | number);
    const double begin = static_cast<double>(number) * cycle + random.uniform() * (cycle - pause);
    if (!(begin <= from_seconds + seconds)) return seconds;
    seconds += std::clamp(begin + pause - from_seconds, 0.0, pause);
  }
}

Pace::Pace(const EmulationConfig& emulation, Rank rank, Rank ranks)
    : Pace(emulation, rank, ranks, clocks_of_the_machine()) {}

Pace::Pace(const EmulationConfig& emulation, Rank rank, Rank ranks, Clocks clocks)
    : emulation_(emulation), rank_(rank), ranks_(ranks), clocks_(std::move(clocks)) {}

void Pace::set_elapsed(double seconds) {
  training_began_ = clocks_.now() - as_nanoseconds(seconds);
}

double Pace::length(std::uint32_t sweep, Side side, double from_seconds, double unslowed) const {
  double time = from_seconds;
  const auto factor = [&] { return slowness(emulation_, rank_, ranks_, sweep, side, time); };
  for (const EmulationConfig::Phase& next : emulation_.phases) {
    if (next.from_seconds <= time) continue;
    const double done_before = (next.from_seconds - time) / factor();
    if (done_before >= unslowed) break;
    unslowed -= done_before;
    time = next.from_seconds;
  }
  return time - from_seconds + unslowed * factor();
}

void Pace::step(std::uint32_t sweep, Side side, const std::function<void()>& work) {
  if (emulation_.pace == 0.0) return work();
  const nanoseconds begin = clocks_.now();
  if (!training_began_) training_began_ = begin;
  const nanoseconds cpu_before = clocks_.cpu();
  waited_ = {};
  work();
  const double cpu = seconds(clocks_.cpu() - cpu_before);
  const double from = seconds(begin - *training_began_);
  const double meant = with_pauses(emulation_, rank_, from, length(sweep, side, from, emulation_.pace * cpu));
  const nanoseconds end = begin - behind_ + waited_ + as_nanoseconds(meant);
  const nanoseconds done = clocks_.now();
  if (end > done) clocks_.sleep_until(end);
  const nanoseconds now = clocks_.now();
  held_ += seconds(now - done);
  const nanoseconds late = std::max(now - end, nanoseconds(0));
  // Making up for an interruption would emulate a machine that is much faster than the others afterwards.
  if (seconds(late - behind_) <= std::max(kInterruptionSeconds, meant)) behind_ = late;
  late_ += seconds(late);
  meant_ += meant;
}

}  // namespace concerto
