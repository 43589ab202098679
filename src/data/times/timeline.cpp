// See timeline.hpp.
#include "data/times/timeline.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <numeric>
#include <utility>

#include "base/system/large_array.hpp"
#include "data/build/row_ids.hpp"
#include "data/times/time_batches.hpp"

namespace concerto::data {

namespace {

/// Returns the time at the zero-based position `before` in the sorted times of the whole team. A team uses radix
/// selection, in which each round determines one more byte of the result and keeps only the times that match it.
double distributed_nth_element(std::vector<double> times, std::uint64_t before, const Team& team) {
  if (team.size() == 1) {
    std::ranges::nth_element(times, times.begin() + static_cast<std::ptrdiff_t>(before));
    return times.at(before);
  }
  for (int shift = 56; shift >= 0; shift -= 8) {
    const auto digit_of = [shift](double time) {
      const auto bits = std::bit_cast<std::uint64_t>(time);
      return (time < 0.0 ? ~bits : bits | std::uint64_t{1} << 63U) >> shift & 0xffU;
    };
    std::array<std::uint64_t, 256> counts{};
    for (const double time : times) ++counts[digit_of(time)];
    team.reduce(std::span<std::uint64_t>(counts));
    std::size_t digit = 0;
    while (before >= counts.at(digit)) before -= counts[digit++];
    std::erase_if(times, [&](double time) { return digit_of(time) != digit; });
  }
  return team.max(times.empty() ? kUndated : times.front());
}

}  // namespace

std::vector<double> times_to_seconds(std::span<const std::int64_t> times, const Team& team) {
  const TimeScale scale(TimeBatches::from_span(times, team).sample(/*with_extremes=*/false));
  std::vector<double> seconds = large_array<double>(times.size());
  std::ranges::transform(times, seconds.begin(), [&scale](std::int64_t time) { return in_seconds(scale, time); });
  return seconds;
}

double latest_fraction_start(std::span<const double> seconds, double fraction) {
  return latest_fraction_start({1, std::array<EntryIndex, 2>{0, seconds.size()}}, seconds, fraction, {});
}

double latest_fraction_start(const RowLengths& by_user, std::span<const double> seconds, double fraction,
                             const OwnUsers& own) {
  constexpr std::size_t kSampledTimes = 1'000'000;
  const EntryIndex stride = own.team.sum(seconds.size()) / kSampledTimes + 1;
  std::vector<double> sample;
  for (const OwnedRowRange& run : locate_owned_rows(own.to_global_rows({0, by_user.rows}), by_user, own.team)) {
    const EntryIndex skipped = (stride - run.first % stride) % stride;
    for (EntryIndex e = by_user.offsets[run.local.begin] + skipped; e < by_user.offsets[run.local.end]; e += stride) {
      if (seconds[e] > kUndated) sample.push_back(seconds[e]);
    }
  }
  const auto sampled = static_cast<double>(own.team.sum(sample.size()));
  if (sampled == 0.0) return kUndated;
  return distributed_nth_element(std::move(sample), static_cast<std::uint64_t>((1.0 - fraction) * sampled), own.team);
}

std::vector<float> trend_counts(const CompressedRows& by_user, std::span<const double> seconds, double end,
                                double half_life, const Team& team, double least_weight) {
  constexpr double kLeastWeight = 0.02;
  constexpr double kLongestHalfLife = 3650.0 * kDayInSeconds;
  std::vector<double> weights(by_user.column_count);
  std::vector<double> counts(by_user.column_count);
  for (EntryIndex e = 0; e < by_user.entries(); ++e) {
    ++counts[by_user.columns[e]];
    if (by_user.value(e) > 0.0F) weights[by_user.columns[e]] += std::exp2(std::min(seconds[e] - end, 0.0) / half_life);
  }
  team.reduce(std::span(weights));
  team.reduce(std::span(counts));
  const double total = std::accumulate(weights.begin(), weights.end(), 1e-300);
  if (total < least_weight && half_life < kLongestHalfLife)
    return trend_counts(by_user, seconds, end, 2.0 * half_life, team, least_weight);
  const double mean = total / static_cast<double>(std::max<EntryIndex>(team.sum(by_user.entries()), 1));
  std::vector<float> trend(weights.size());
  for (std::size_t item = 0; item < trend.size(); ++item)
    trend[item] = static_cast<float>(weights[item] / mean + kLeastWeight * counts[item]);
  return trend;
}

std::vector<float> recent_counts(const CompressedRows& by_user, std::span<const double> seconds, double end,
                                 const OwnUsers& own) {
  const double week_ago = end - kWeekInSeconds + 1.0;
  const double earliest = latest_fraction_start(by_user, seconds, 0.25, own);
  const double start = std::clamp(week_ago, earliest, latest_fraction_start(by_user, seconds, 0.01, own));
  const double of_earlier = 1.0 / (static_cast<double>(own.team.sum(by_user.rows)) + 1.0);
  std::vector<double> counts(by_user.column_count);
  for (EntryIndex e = 0; e < by_user.entries(); ++e) {
    if (by_user.value(e) > 0.0F) counts[by_user.columns[e]] += seconds[e] >= start ? 1.0 : of_earlier;
  }
  own.team.reduce(std::span(counts));
  return {counts.begin(), counts.end()};
}

float RepeatCountRule::weight(double seconds) const {
  return half_life > 0.0 ? static_cast<float>(std::exp2(std::min(seconds - end, 0.0) / half_life)) : 1.0F;
}

float RepeatCountRule::increment(double before, double seconds) const {
  const double day = half_life > 0.0 ? std::min(kDayInSeconds, half_life / 7.0) : kDayInSeconds;
  return before > kUndated && std::floor(before / day) == std::floor(seconds / day) ? 0.0F : weight(seconds);
}

std::vector<float> RepeatCountRule::counts(const CompressedRows& by_user, std::span<const double> seconds,
                                           std::span<const EarlierTime> earlier) const {
  std::vector<float> all(by_user.entries());
  auto next = earlier.begin();
  for (RowIndex user = 0; user < by_user.rows; ++user) {
    for (EntryIndex e = by_user.offsets[user]; e < by_user.offsets[user + 1]; ++e) {
      const bool is_duplicate = e > by_user.offsets[user] && by_user.columns[e] == by_user.columns[e - 1];
      double before = is_duplicate ? seconds[e - 1] : kUndated;
      for (; next != earlier.end() && next->entry == e; ++next)
        all[e] += increment(std::exchange(before, next->seconds), next->seconds);
      all[e] = by_user.value(e) >= 0.0F ? all[e] + increment(before, seconds[e]) : 0.0F;
    }
  }
  return all;
}

std::span<const RowIndex> entries_of_pair(const CompressedRows& by_user, RowIndex user, RowIndex item) {
  if (user >= by_user.rows) return {};
  return std::ranges::equal_range(by_user.row_columns(user), item);
}

void weigh_by_recency(CompressedMatrix& by_user, std::span<const double> seconds, double exponent) {
  by_user.values.resize(by_user.columns.size(), 1.0F);
  std::vector<double> sorted;
  for (RowIndex user = 0; user < by_user.rows; ++user) {
    const std::span<const double> times = seconds.subspan(by_user.offsets[user], by_user.view().count(user));
    const std::span<float> values = std::span(by_user.values).subspan(by_user.offsets[user], times.size());
    sorted.assign(times.begin(), times.end());
    std::ranges::sort(sorted);
    double before = 0.0;
    double after = 0.0;
    for (std::size_t k = 0; k < times.size(); ++k) {
      const auto basket = std::ranges::equal_range(sorted, times[k]);
      const double place =
          static_cast<double>(sorted.end() - basket.end()) + static_cast<double>(basket.size() + 1) / 2.0;
      before += std::fabs(values[k]);
      values[k] *= static_cast<float>(exponent == 1.0 ? 1.0 / place : std::pow(place, -exponent));
      after += std::fabs(values[k]);
    }
    for (float& value : values) value *= after > 0.0 ? static_cast<float>(before / after) : 0.0F;
  }
}

void update_latest_time(const CompressedRows& by_user, RowIndex user, RowIndex item, double time,
                        std::span<double> seconds) {
  // If duplicates are kept, the entries of the pair hold its latest times in ascending order.
  const std::span<const RowIndex> pair = entries_of_pair(by_user, user, item);
  if (pair.empty()) return;
  const std::span<double> times =
      seconds.subspan(static_cast<std::size_t>(pair.data() - by_user.columns.data()), pair.size());
  if (time <= times.front()) return;
  times.front() = time;
  std::ranges::rotate(times.begin(), times.begin() + 1, std::lower_bound(times.begin() + 1, times.end(), time));
}

std::vector<DatedPair> dated_pairs(const RawRatings& raw, const IdMap& users, const IdMap& items, const DataSpec& rules,
                                   double undated, ThreadPool& pool) {
  const RowLookup user_rows = builder::look_up(raw.users, users, pool);
  const RowLookup item_rows = builder::look_up(raw.items, items, pool);
  const std::vector<double> seconds = times_to_seconds(raw.times);
  std::vector<DatedPair> pairs;
  for (std::size_t k = 0; k < raw.size(); ++k) {
    if (!raw.values.empty() && (!rules.accepts(raw.values[k]) || (rules.nets_returns && raw.values[k] <= 0.0F)))
      continue;
    pairs.push_back({user_rows.row(raw.users.values[k]), item_rows.row(raw.items.values[k]),
                     seconds.empty() || seconds[k] <= kUndated ? undated : seconds[k]});
  }
  return pairs;
}

}  // namespace concerto::data
