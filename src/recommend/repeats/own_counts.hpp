// Merges a user's own counts into their list, for a model that recommends repeats.
//
// The item at place k of the model's list gets the score 10 / (10 + k), so the scale of the factors does not matter.
// Each item adds model.repeat_weight times the user's count. The bestseller at place k adds model.bestseller_weight
// times the score of that place.
#pragma once

#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "data/timeline/timeline.hpp"
#include "model/adjustments.hpp"

namespace concerto {

/// So many places of the model's list and of the bestsellers count. An own item further down gets the score of the next
/// place, so a short list is the beginning of a longer one.
inline constexpr std::uint32_t kMergedPlaces = 30;

struct WeightedItem {
  RowIndex item;
  float weight;
};

/// Appends the counts of a row, which may be beyond the last one.
void append_counts(const CompressedRows& counts, RowIndex row, std::vector<WeightedItem>& own);

/// Returns the counts of one user's interactions, ascending by item. Each is an item and its time in seconds. One
/// without a time counts 1.
[[nodiscard]] std::vector<WeightedItem> count_days(std::vector<std::pair<RowIndex, double>> interactions,
                                                   const data::DayCounting& days);

/// The same for a history that replaces the stored user. It may continue beyond the end of the model's log.
[[nodiscard]] std::vector<WeightedItem> count_days_of_history(std::vector<std::pair<RowIndex, double>> interactions,
                                                              data::DayCounting days);

/// Returns the sum of the counts of one item.
[[nodiscard]] float count_of(std::span<const WeightedItem> own, RowIndex item);

/// Replaces `own` with the best `top` items and their scores, best first. On entry it has the counts of the items that
/// the list may contain, ascending by item, and an item may repeat. `ranked` and `bestsellers` are best first, and end
/// at any kNoRow. `ranked` must have max(top, kMergedPlaces) places if there are so many items. `order` breaks ties.
void merge_own_counts(const RepeatSettings& settings, std::span<const RowIndex> ranked,
                      std::span<const RowIndex> bestsellers, std::uint32_t top, std::span<const RowIndex> order,
                      std::vector<WeightedItem>& own);

}  // namespace concerto
