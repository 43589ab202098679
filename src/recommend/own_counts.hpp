// Merges a user's own counts (on how many days the user had each item) into their list, for a model that recommends
// repeats.
//
// The item at position k of the model's list gets the score 10 / (10 + k), so the scale of the factors does not matter.
// Each item gains model.repeat_weight times the user's count. The bestseller at position k gains
// model.bestseller_weight times the score of that position.
#pragma once

#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "data/times/timeline.hpp"
#include "model/adjustments.hpp"

namespace concerto {

/// The number of positions of the model's list and of the bestsellers that are merged. An own item that ranks lower
/// gets the score of the next position, so that a short list is a prefix of a longer one.
inline constexpr std::uint32_t kMergedPlaces = 30;

struct WeightedItem {
  RowIndex item;
  float weight;
};

/// Appends the positive counts of a row to `own`. Does nothing if the row is out of range.
void append_counts(const CompressedRows& counts, RowIndex row, std::vector<WeightedItem>& own);

/// Returns the own counts for one user's interactions, sorted by item. Each interaction is an item and its time in
/// seconds. An interaction without a time counts as 1.
[[nodiscard]] std::vector<WeightedItem> count_days(std::vector<std::pair<RowIndex, double>> interactions,
                                                   const data::RepeatCountRule& days);

/// Returns the own counts like `count_days`, for a history that replaces the stored user. The history may extend beyond
/// the end of the model's training data.
[[nodiscard]] std::vector<WeightedItem> count_days_of_history(std::vector<std::pair<RowIndex, double>> interactions,
                                                              data::RepeatCountRule days);

/// Returns the sum of the counts of one item.
[[nodiscard]] float count_of(std::span<const WeightedItem> own, RowIndex item);

/// Replaces `own` with the best `top` items and their scores, best first. On entry, `own` holds the counts of the items
/// that the list may contain, sorted by item and possibly with repeats. `ranked` and `bestsellers` are best first, and
/// end at the first `kNoRow`. `ranked` must have max(top, kMergedPlaces) items if that many exist. `order` breaks ties.
void merge_own_counts(const RepeatSettings& settings, std::span<const RowIndex> ranked,
                      std::span<const RowIndex> bestsellers, std::uint32_t top, std::span<const RowIndex> order,
                      std::vector<WeightedItem>& own);

}  // namespace concerto
