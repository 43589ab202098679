// Equal pairs are found user by user (see repeats.hpp).
#include "data/dataset/repeats.hpp"

#include <algorithm>
#include <span>
#include <tuple>

namespace concerto {

std::vector<Part> older_entries(const RawRatings& raw, ThreadPool& pool) {
  const auto place = [&raw](EntryIndex i) {
    return std::tuple(raw.items.values[i], raw.times.empty() ? 0 : raw.times[i], i);
  };
  std::vector<Part> parts(raw.size(), Part::kTrain);
  for_each_user(parts, raw, pool, [&](std::span<EntryIndex> own) {
    std::ranges::sort(own, {}, place);
    for (std::size_t k = 1; k < own.size(); ++k) {
      if (raw.items.values[own[k - 1]] == raw.items.values[own[k]]) parts[own[k - 1]] = Part::kDropped;
    }
  });
  return parts;
}

EntryIndex keep_newest(RawRatings& raw, ThreadPool& pool) {
  const std::vector<Part> parts = older_entries(raw, pool);
  if (EntryIndex& first = raw.first_never_held_out; first < raw.size())
    first = static_cast<EntryIndex>(std::ranges::count(std::span(parts).first(first), Part::kTrain));
  keep_training_part(raw, parts);
  return parts.size() - raw.size();
}

bool has_repeats(const RawRatings& raw, ThreadPool& pool) {
  return std::ranges::count(older_entries(raw, pool), Part::kDropped) > 0;
}

}  // namespace concerto
