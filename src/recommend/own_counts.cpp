// Counts a user's own items and merges them into a list (see own_counts.hpp).
#include "recommend/own_counts.hpp"

#include <algorithm>
#include <bit>

namespace concerto {
namespace {

constexpr float position_score(std::size_t place) {
  return 10.0F / (10.0F + static_cast<float>(place));
}

constexpr float kUnranked = position_score(kMergedPlaces);

/// A hash index of the items in a list. Binary searches would take most of the time of a merge.
class ItemIndex {
 public:
  void reset(std::size_t most_items) {
    bits_ = static_cast<unsigned>(std::bit_width(2 * most_items + 1));
    slots_.assign(std::size_t{1} << bits_, kEmpty);
  }

  /// Returns the slot for `item`, which holds its position in `items`, or `kEmpty` if it is absent.
  std::uint32_t& slot_of(RowIndex item, std::span<const WeightedItem> items) {
    std::size_t slot = (item * 0x9e3779b97f4a7c15ULL) >> (64U - bits_);
    while (slots_[slot] != kEmpty && items[slots_[slot]].item != item) slot = (slot + 1) & (slots_.size() - 1);
    return slots_[slot];
  }

  static constexpr std::uint32_t kEmpty = UINT32_MAX;

 private:
  std::vector<std::uint32_t> slots_;
  unsigned bits_ = 1;
};

}  // namespace

void append_counts(const CompressedRows& counts, RowIndex row, std::vector<WeightedItem>& own) {
  if (row >= counts.rows) return;
  for (EntryIndex e = counts.offsets[row]; e < counts.offsets[row + 1]; ++e) {
    if (counts.values[e] > 0.0F) own.push_back({counts.columns[e], counts.values[e]});
  }
}

std::vector<WeightedItem> count_days(std::vector<std::pair<RowIndex, double>> interactions,
                                     const data::RepeatCountRule& days) {
  std::ranges::sort(interactions);
  std::vector<WeightedItem> counts;
  double before = data::kUndated;
  for (const auto& [item, seconds] : interactions) {
    if (counts.empty() || counts.back().item != item) {
      counts.push_back({item, 0.0F});
      before = data::kUndated;
    }
    counts.back().weight += seconds > data::kUndated ? days.increment(std::exchange(before, seconds), seconds) : 1.0F;
  }
  return counts;
}

std::vector<WeightedItem> count_days_of_history(std::vector<std::pair<RowIndex, double>> interactions,
                                                data::RepeatCountRule days) {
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
  thread_local ItemIndex index;
  index.reset(own.size() + kMergedPlaces);
  const std::size_t counts = own.size();
  own.resize(counts + kMergedPlaces);
  std::uint32_t scored = 0;
  const auto add = [&](RowIndex item, float score) {
    std::uint32_t& slot = index.slot_of(item, own);
    if (slot == ItemIndex::kEmpty) own[slot = scored++] = {item, kUnranked};
    own[slot].weight += score;
  };
  for (std::size_t k = 0; k < counts; ++k) add(own[k].item, static_cast<float>(settings.weight) * own[k].weight);
  for (std::size_t place = 0; place < std::min<std::size_t>(bestsellers.size(), kMergedPlaces); ++place) {
    if (bestsellers[place] == kNoRow) break;
    add(bestsellers[place], static_cast<float>(settings.bestseller_weight) * position_score(place));
  }
  own.resize(scored);
  for (std::size_t place = 0; place < ranked.size() && ranked[place] != kNoRow; ++place) {
    if (const std::uint32_t slot = index.slot_of(ranked[place], own); slot != ItemIndex::kEmpty) {
      own[slot].weight += std::max(position_score(place) - kUnranked, 0.0F);
    } else if (place < top) {
      own.push_back({ranked[place], position_score(place)});
    }
  }

  // The first `top` items of `ranked` all score at least `least`. Items that score lower cannot make the list, so drop
  // them before sorting.
  if (top > 0 && top <= std::min<std::size_t>(ranked.size(), kMergedPlaces) && ranked[top - 1] != kNoRow)
    std::erase_if(own, [least = position_score(top)](const WeightedItem& one) { return one.weight < least; });
  const auto end = own.begin() + static_cast<std::ptrdiff_t>(std::min<std::size_t>(top, own.size()));
  std::ranges::partial_sort(own, end, [order](const WeightedItem& one, const WeightedItem& other) {
    return one.weight != other.weight ? one.weight > other.weight : order[one.item] < order[other.item];
  });
  own.erase(end, own.end());
}

}  // namespace concerto
