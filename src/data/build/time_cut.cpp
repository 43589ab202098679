// Finds the cutoff time for a held-out fraction or period (see time_cut.hpp).
#include "data/build/time_cut.hpp"

#include <algorithm>
#include <cmath>
#include <limits>

#include <fmt/format.h>

#include "data/times/log_end.hpp"

namespace concerto {
namespace {

/// Returns the cutoff that holds out about the latest `share` of the interactions. Uses radix selection, 16 bits per
/// pass.
std::int64_t cutoff_for_fraction(const data::TimeBatches& times, double share, const char* key) {
  constexpr std::uint64_t kSign = std::uint64_t{1} << 63U;
  constexpr unsigned kDigitBits = 16;
  constexpr std::uint64_t kDigits = std::uint64_t{1} << kDigitBits;
  const EntryIndex total = times.total;
  const EntryIndex wanted = std::min(std::max<EntryIndex>(ceil_share(share, total), 1), total);
  std::uint64_t prefix = 0;
  EntryIndex later = 0;
  EntryIndex equal = 0;
  for (unsigned shift = 64; shift > 0 && total > 0;) {
    shift -= kDigitBits;
    std::vector<EntryIndex> counts(kDigits);
    times.for_each([&](std::span<const std::int64_t> batch) {
      for (const std::int64_t time : batch) {
        const std::uint64_t leading = (static_cast<std::uint64_t>(time) ^ kSign) >> shift;
        if (leading / kDigits == prefix) ++counts[leading % kDigits];
      }
    });
    times.team.reduce(std::span(counts));
    std::uint64_t digit = kDigits - 1;
    for (; later + counts[digit] < wanted; --digit) later += counts[digit];
    prefix = prefix * kDigits + digit;
    equal = counts[digit];
  }
  if (equal == total) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("a split by time needs different timestamps, but the data has {}; set data.columns.time, "
                            "or choose another data.split.by",
                            total == 0 ? "none" : "only one"),
                key);
  }
  const bool is_closer_without = later > 0 && wanted - later < later + equal - wanted;
  return static_cast<std::int64_t>(prefix ^ kSign) + (is_closer_without || later + equal == total ? 1 : 0);
}

std::int64_t cutoff_for_period(const data::TimeBatches& times, const SplitOptions& split, const char* key) {
  const auto reject = [key](const std::string& problem) { throw Error(ErrorCode::kBadInput, problem, key); };
  if (times.total == 0) reject("a split by time needs timestamps, but the data has none; set data.columns.time");
  const data::TimeScale scale(times.sample(), split.last_seconds, key);
  if (split.from_seconds && !scale.has_dates())
    reject("the timestamps are day numbers of an unknown origin; give a duration such as 14d instead of a date");

  const double newest = data::HourlyCounts(times, scale).end().seconds;
  const double start = split.from_seconds.value_or(std::nextafter(newest - split.last_seconds, HUGE_VAL));
  double oldest = std::numeric_limits<double>::infinity();
  std::int64_t first = std::numeric_limits<std::int64_t>::max();
  times.for_each([&](std::span<const std::int64_t> batch) {
    for (const std::int64_t time : batch) {
      const double seconds = data::in_seconds(scale, time);
      if (seconds < oldest || seconds >= start) [[unlikely]] {
        oldest = std::min(oldest, seconds);
        if (seconds >= start) first = std::min(first, time);
      }
    }
  });
  oldest = times.team.min(oldest);
  if (oldest >= start || newest < start) {
    reject(
        fmt::format("this period would hold out {} of the interactions, which range from {} to {}; choose a cut "
                    "between these times",
                    oldest >= start ? "all" : "none", scale.text(oldest), scale.text(newest)));
  }
  return times.team.min(first);
}

}  // namespace

std::int64_t first_held_out_time(const data::TimeBatches& times, const SplitOptions& split, Part target) {
  const char* const key = target == Part::kTest ? "data.split" : "data.validation";
  return split.is_period() ? cutoff_for_period(times, split, key) : cutoff_for_fraction(times, split.share, key);
}

}  // namespace concerto
