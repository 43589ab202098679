// Ranks items by their number of training interactions, or by their trend counts if the model has a trend. This is the
// fallback for unknown users.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "concerto/model/model.hpp"

namespace concerto {

/// Throws Error{kBadInput} if the model has no interaction counts of its items, with `option` as the location of the
/// error. Imported models and those older than format 3 lack the counts.
void require_item_counts(const Model& model, const std::string& option);

class PopularItems {
 public:
  /// `items` are distinct rows of the model's items. `model` must outlive this object. Errors name `option`.
  PopularItems(const Model& model, std::span<const RowIndex> items, const std::string& option);

  /// Returns the items, most popular first.
  [[nodiscard]] std::span<const RowIndex> ranking() const noexcept { return ranking_; }

  struct List {
    std::vector<RowIndex> items;
    std::vector<float> scores;  ///< Each item's count (see `count_of`) divided by the number of users.
  };
  /// Returns the `k` most popular items that are not in `seen`, which must be sorted.
  [[nodiscard]] List best(std::span<const RowIndex> seen, std::uint32_t k) const;

 private:
  /// Returns the item's trend count if the model has a trend, and its interaction count otherwise.
  [[nodiscard]] double count_of(RowIndex item) const;

  const Model& model_;
  std::vector<RowIndex> ranking_;
};

}  // namespace concerto
