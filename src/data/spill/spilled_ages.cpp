// See spilled_ages.hpp.
#include "data/spill/spilled_ages.hpp"

#include <algorithm>
#include <functional>
#include <limits>

#include "data/dataset/age_weights.hpp"

namespace concerto::spill {

std::vector<std::int64_t> sample_times(const EntryFile& entries, const Workspace& space) {
  constexpr EntryIndex kSampleSize = 100'000;
  const EntryIndex stride = space.team().sum(entries.size) / kSampleSize + 1;
  std::vector<std::int64_t> own;
  std::int64_t earliest = std::numeric_limits<std::int64_t>::max();
  std::int64_t latest = -1;
  space.for_each_batch(entries.size, [&](EntryIndex begin, EntryIndex end) {
    const std::vector<std::int64_t> times = entries.times.read(begin, end);
    for (std::size_t k = 0; k < times.size(); k += stride) own.push_back(times[k]);
    for (const std::int64_t time : times) {
      if (time >= 0) earliest = std::min(earliest, time);
      latest = std::max(latest, time);
    }
  });
  if (stride > 1 && latest >= 0) own.insert(own.end(), {earliest, latest});
  std::vector<std::int64_t> sample;
  for (const std::vector<std::int64_t>& more : space.team().gather(own))
    sample.insert(sample.end(), more.begin(), more.end());
  return sample;
}

double weigh_kept_by_age(Selection& selection, std::span<const std::int64_t> sampled_times, const SpilledRatings& file,
                         const DatasetOptions& options, const Workspace& space) {
  const data::Team& team = space.team();
  EntryFile& kept = selection.kept;
  const EntryIndex total = team.sum(kept.size);
  const data::TimeScale scale(sampled_times, options.half_life_seconds);
  data::LargestNumbers latest(total);
  space.for_each_batch(kept.size, [&](EntryIndex begin, EntryIndex end) {
    for (const std::int64_t time : kept.times.read(begin, end)) latest.add(scale.seconds(time));
  });
  latest.unite(team);
  const double last = latest.descending().front();
  const double newest =
      total < data::kLeastForLateTimes ? last : data::newest_ordinary_time(latest, total, options.half_life_seconds);
  data::AgeWeights weights{scale, options.half_life_seconds, newest, last,
                           std::bind_front(&SpilledRatings::id_text, &file)};
  Column<float> weighted(space.place());
  space.for_each_batch(kept.size, [&](EntryIndex begin, EntryIndex end) {
    RawRatings batch = as_ratings(kept.read(begin, end));
    weights.apply(batch, batch.values);
    weighted.write(begin, batch.values);
  });
  kept.values = std::move(weighted);
  data::Outliers& late = weights.outliers;
  late.count = team.sum(late.count);
  if (late.count == 0) return newest;
  const std::size_t first = team.least(late.extreme.empty() ? team.size() : team.index());
  for (std::string* text : {&late.column, &late.extreme, &late.user, &late.item, &late.others})
    *text = team.gather(*text).at(first);
  data::report_outliers(late, options.outliers, selection.counts);
  return newest;
}

}  // namespace concerto::spill
