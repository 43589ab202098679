// See time_cut.hpp.
#include "data/dataset/time_cut.hpp"

#include <algorithm>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "data/outliers/extremes.hpp"
#include "data/text/time_scale.hpp"

namespace concerto {
namespace {

/// A radix selection, 16 bits at a time, finds the time at which the share is reached.
std::int64_t first_time_of_share(const ForEachTime& for_each_time, double share, const char* key,
                                 const data::Team& team) {
  constexpr std::uint64_t kSign = std::uint64_t{1} << 63U;
  constexpr unsigned kDigitBits = 16;
  constexpr std::uint64_t kDigits = std::uint64_t{1} << kDigitBits;
  EntryIndex total = 0;
  for_each_time([&total](std::int64_t) { ++total; });
  total = team.sum(total);
  const EntryIndex wanted = std::min(std::max<EntryIndex>(ceil_share(share, total), 1), total);
  std::uint64_t prefix = 0;
  EntryIndex later = 0;
  EntryIndex equal = 0;
  for (unsigned shift = 64; shift > 0 && total > 0;) {
    shift -= kDigitBits;
    std::vector<EntryIndex> counts(kDigits);
    for_each_time([&](std::int64_t time) {
      const std::uint64_t leading = (static_cast<std::uint64_t>(time) ^ kSign) >> shift;
      if (leading / kDigits == prefix) ++counts[leading % kDigits];
    });
    team.reduce(std::span(counts));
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

std::int64_t first_time_of_period(const ForEachTime& for_each_time, const SplitOptions& split, const char* key,
                                  const data::Team& team) {
  constexpr std::size_t kTimesForUnit = 100'000;
  std::vector<std::int64_t> sample;
  std::uint64_t total = 0;
  for_each_time([&](std::int64_t time) {
    if (++total <= kTimesForUnit) sample.push_back(time);
  });
  total = team.sum(total);
  for (const std::vector<std::int64_t>& more : team.gather(std::exchange(sample, {}))) {
    sample.insert(sample.end(), more.begin(), more.end());
    sample.resize(std::min(sample.size(), kTimesForUnit));
  }
  const auto reject = [key](const std::string& problem) { throw Error(ErrorCode::kBadInput, problem, key); };
  if (total == 0) reject("a split by time needs timestamps, but the data has none; set data.columns.time");
  const data::TimeScale scale(sample, split.last_seconds, key);
  if (split.from_seconds && !scale.has_dates())
    reject("the timestamps are day numbers of an unknown origin; give a duration such as 14d instead of a date");

  data::LargestNumbers latest(total);
  double oldest = std::numeric_limits<double>::infinity();
  for_each_time([&](std::int64_t time) {
    latest.add(scale.seconds(time));
    oldest = std::min(oldest, scale.seconds(time));
  });
  latest.unite(team);
  oldest = team.least(oldest);
  const double newest = data::newest_of_log(latest, total);
  const auto is_held_out = [&](double seconds) {
    return split.from_seconds ? seconds >= *split.from_seconds : seconds > newest - split.last_seconds;
  };
  if (is_held_out(oldest) || !is_held_out(latest.descending().front())) {
    reject(
        fmt::format("this period would hold out {} of the interactions, which range from {} to {}; choose a cut "
                    "between these times",
                    is_held_out(oldest) ? "all" : "none", scale.text(oldest), scale.text(newest)));
  }
  std::int64_t first = std::numeric_limits<std::int64_t>::max();
  for_each_time([&](std::int64_t time) {
    if (time < first && is_held_out(scale.seconds(time))) first = time;
  });
  return team.least(first);
}

}  // namespace

std::int64_t first_held_out_time(const ForEachTime& for_each_time, const SplitOptions& split, Part target,
                                 const data::Team& team) {
  const char* const key = target == Part::kTest ? "data.split" : "data.validation";
  return split.is_period() ? first_time_of_period(for_each_time, split, key, team)
                           : first_time_of_share(for_each_time, split.share, key, team);
}

}  // namespace concerto
