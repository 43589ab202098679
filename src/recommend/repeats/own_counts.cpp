// See own_counts.hpp.
#include "recommend/repeats/own_counts.hpp"

#include <algorithm>

namespace concerto {
namespace {

constexpr float score_of_place(std::size_t place) {
  return 10.0F / (10.0F + static_cast<float>(place));
}

}  // namespace

void append_counts(const CompressedRows& counts, RowIndex row, std::vector<WeightedItem>& own) {
  if (row >= counts.rows) return;
  for (EntryIndex e = counts.offsets[row]; e < counts.offsets[row + 1]; ++e) {
    if (counts.values[e] > 0.0F) own.push_back({counts.columns[e], counts.values[e]});
  }
}

std::vector<WeightedItem> count_days(std::vector<std::pair<RowIndex, double>> interactions,
                                     const data::DayCounting& days) {
  std::ranges::sort(interactions);
  std::vector<WeightedItem> counts;
  double before = data::kUndated;
  for (const auto& [item, seconds] : interactions) {
    if (counts.empty() || counts.back().item != item) {
      counts.push_back({item, 0.0F});
      before = data::kUndated;
    }
    counts.back().weight += seconds > data::kUndated ? days.added(std::exchange(before, seconds), seconds) : 1.0F;
  }
  return counts;
}

std::vector<WeightedItem> count_days_of_history(std::vector<std::pair<RowIndex, double>> interactions,
                                                data::DayCounting days) {
  for (const auto& [item, seconds] : interactions) days.end = std::max(days.end, seconds);
  return count_days(std::move(interactions), days);
}

float count_of(std::span<const WeightedItem> own, RowIndex item) {
  float sum = 0.0F;
  for (const WeightedItem& one : own) sum += one.item == item ? one.weight : 0.0F;
  return sum;
}

void merge_own_counts(const RepeatSettings& settings, std::span<const RowIndex> ranked,
                      std::span<const RowIndex> bestsellers, std::uint32_t top, std::span<const RowIndex> order,
                      std::vector<WeightedItem>& own) {
  constexpr float kUnranked = score_of_place(kMergedPlaces);
  std::size_t counted = 0;
  for (const auto [item, count] : own) {
    if (counted == 0 || own[counted - 1].item != item) own[counted++] = {item, kUnranked};
    own[counted - 1].weight += static_cast<float>(settings.weight) * count;
  }
  own.resize(counted);

  // Looks among the counted items, and then among the next ones up to `end`.
  const auto find = [&](RowIndex item, std::size_t end) -> WeightedItem* {
    const std::span<WeightedItem> sorted = std::span(own).first(counted);
    if (const auto found = std::ranges::lower_bound(sorted, item, {}, &WeightedItem::item);
        found != sorted.end() && found->item == item)
      return &*found;
    const std::span<WeightedItem> others = std::span(own).first(end).subspan(counted);
    const auto found = std::ranges::find(others, item, &WeightedItem::item);
    return found != others.end() ? &*found : nullptr;
  };
  for (std::size_t place = 0; place < std::min<std::size_t>(bestsellers.size(), kMergedPlaces); ++place) {
    if (bestsellers[place] == kNoRow) break;
    WeightedItem* const found = find(bestsellers[place], counted);
    (found != nullptr ? *found : own.emplace_back(WeightedItem{bestsellers[place], kUnranked})).weight +=
        static_cast<float>(settings.bestseller_weight) * score_of_place(place);
  }
  const std::size_t scored = own.size();
  for (std::size_t place = 0; place < ranked.size() && ranked[place] != kNoRow; ++place) {
    if (WeightedItem* const found = find(ranked[place], scored)) {
      found->weight += std::max(score_of_place(place) - kUnranked, 0.0F);
    } else {
      own.push_back({ranked[place], score_of_place(place)});
    }
  }

  // The first `top` ranked items score at least this, so most of the others need no sorting.
  if (top > 0 && top <= std::min<std::size_t>(ranked.size(), kMergedPlaces) && ranked[top - 1] != kNoRow)
    std::erase_if(own, [least = score_of_place(top)](const WeightedItem& one) { return one.weight < least; });
  const auto end = own.begin() + static_cast<std::ptrdiff_t>(std::min<std::size_t>(top, own.size()));
  std::ranges::partial_sort(own, end, [order](const WeightedItem& one, const WeightedItem& other) {
    return one.weight != other.weight ? one.weight > other.weight : order[one.item] < order[other.item];
  });
  own.erase(end, own.end());
}

}  // namespace concerto
