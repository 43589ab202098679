// What levels of consistency mean in a run, as arithmetic: how far steps read behind, and how long a version takes
// until a replica is known to hold it. No clock: the caller says when something happened.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace concerto {

/// Of `counts[lag]` reads, the share that lagged by at most 0, 1, 2, ...; the last is 1 where there was a read, else 0.
[[nodiscard]] std::vector<double> shares_at_most(std::span<const std::uint64_t> counts);

/// Durations on a logarithmic scale, 16 buckets to a doubling, from 1 us (and less) to 12 days (and more). A plain
/// value of 5 KiB that may travel as its bytes.
class DurationHistogram {
 public:
  void add(std::chrono::nanoseconds duration) noexcept;
  void add(const DurationHistogram& other) noexcept;
  [[nodiscard]] std::uint64_t samples() const noexcept { return samples_; }
  /// Their sum, not rounded.
  [[nodiscard]] double seconds() const noexcept { return seconds_; }
  /// The least duration, in ms, that at least `share` of the samples (above 0, at most 1) do not exceed, rounded up to
  /// its bucket's end: at most 4.5% more, never less. Nothing without samples.
  [[nodiscard]] std::optional<double> quantile_ms(double share) const noexcept;

 private:
  static constexpr std::size_t kBucketsADoubling = 16;
  std::array<std::uint64_t, 40 * kBucketsADoubling> counts_{};
  std::uint64_t samples_ = 0;
  double seconds_ = 0.0;
};

}  // namespace concerto
