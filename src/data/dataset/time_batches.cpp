// See time_batches.hpp.
#include "data/dataset/time_batches.hpp"

#include <algorithm>
#include <limits>

namespace concerto::data {

std::vector<std::int64_t> TimeBatches::sample() const {
  constexpr std::uint64_t kSampleSize = 100'000;
  const std::uint64_t stride = total / kSampleSize + 1;
  std::vector<std::int64_t> own;
  std::int64_t first = std::numeric_limits<std::int64_t>::max();
  std::int64_t last = -1;
  for_each([&](std::span<const std::int64_t> times) {
    for (std::size_t k = 0; k < times.size(); k += stride) own.push_back(times[k]);
    for (const std::int64_t time : times) {
      if (time >= 0 && time < first) first = time;
      last = std::max(last, time);
    }
  });
  if (stride > 1 && last >= 0) own.insert(own.end(), {first, last});
  std::vector<std::int64_t> all;
  for (const std::vector<std::int64_t>& more : team.gather(own)) all.insert(all.end(), more.begin(), more.end());
  return all;
}

LargestNumbers TimeBatches::latest(const TimeScale& scale) const {
  LargestNumbers largest(total);
  for_each([&](std::span<const std::int64_t> times) {
    // Most logs are in time order. Starting at their newer end, almost all times are rejected at once.
    const bool ascends = !times.empty() && times.front() < times.back();
    for (std::size_t k = 0; k < times.size(); ++k)
      largest.add(in_seconds(scale, times[ascends ? times.size() - 1 - k : k]));
  });
  largest.unite(team);
  return largest;
}

}  // namespace concerto::data
