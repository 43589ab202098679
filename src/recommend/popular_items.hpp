// The items with the most training entries: what is recommended to those of whom nothing is known.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "concerto/model/model.hpp"

namespace concerto {

/// Error{kBadInput} at `option` for a model that does not know how many entries its items have: one of before format 3.
void require_item_counts(const Model& model, const std::string& option);

class PopularItems {
 public:
  /// `items`: rows of the model's items, each once. `model` outlives this. `option` asks for it, in errors.
  PopularItems(const Model& model, std::span<const RowIndex> items, const std::string& option);

  /// The most popular item comes first.
  [[nodiscard]] std::span<const RowIndex> ranking() const noexcept { return ranking_; }

  struct List {
    std::vector<RowIndex> items;
    std::vector<float> scores;  ///< training entries for each user
  };
  /// The first `k` that are not in `seen`, which ascends.
  [[nodiscard]] List best(std::span<const RowIndex> seen, std::uint32_t k) const;

 private:
  /// Follows the trend if the model has one.
  [[nodiscard]] double count_of(RowIndex item) const;

  const Model& model_;
  std::vector<RowIndex> ranking_;
};

}  // namespace concerto
