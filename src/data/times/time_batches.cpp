// See time_batches.hpp.
#include "data/times/time_batches.hpp"

#include <algorithm>
#include <limits>
#include <tuple>

namespace concerto::data {

std::vector<std::int64_t> TimeBatches::sample(bool with_extremes) const {
  constexpr std::uint64_t kSampleSize = 100'000;
  const std::uint64_t stride = total / kSampleSize + 1;
  std::vector<std::int64_t> own;
  // Unsigned, so that negative times compare as large.
  std::uint64_t first = std::numeric_limits<std::uint64_t>::max();
  std::int64_t last = -1;
  for_each([&](std::span<const std::int64_t> times) {
    for (std::size_t k = 0; k < times.size(); k += stride) own.push_back(times[k]);
    if (!with_extremes) return;
    auto [low, high] = std::pair(first, last);  // These copies stay in registers.
    for (const std::int64_t time : times) {
      low = std::min(low, static_cast<std::uint64_t>(time));
      high = std::max(high, time);
    }
    std::tie(first, last) = std::pair(low, high);
  });
  if (stride > 1 && last >= 0) own.insert(own.end(), {static_cast<std::int64_t>(first), last});
  std::vector<std::int64_t> all;
  for (const std::vector<std::int64_t>& more : team.gather(own)) all.insert(all.end(), more.begin(), more.end());
  return all;
}

}  // namespace concerto::data
