// The best of a model's items for rows of factors, among all items or any of them.
//
//   const ItemRanking ranking(model, model.item_ids.used_rows(), backend);
//   const TopKResult lists = ranking.best(model.users, rows, &seen, 10);  // items are rows of the model
//
// The items that are asked for become a table of their own, so that a list takes time and memory by their number, not
// by the model's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "concerto/compute/backend.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

class ItemRanking {
 public:
  /// `items`: rows of the model's items, each once, in any order. `model` and `backend` outlive this.
  ItemRanking(const Model& model, std::vector<RowIndex> items, Backend& backend);

  /// How many items there are to choose from.
  [[nodiscard]] RowIndex size() const noexcept { return static_cast<RowIndex>(items_.size()); }

  /// The best `k` for each of `rows` of `queries`, best first, equal scores by ascending id; missing places hold
  /// kNoRow. `seen`, where there is one, has the rows of `queries` and lists the items to leave out. Memory: that of
  /// `rows`.
  [[nodiscard]] TopKResult best(const FactorTable& queries, std::span<const RowIndex> rows, const CompressedRows* seen,
                                std::uint32_t k) const;
  /// The best `k` by the angle between factors alone for each of `items`, rows of the model, without itself.
  [[nodiscard]] TopKResult most_similar(std::span<const RowIndex> items, std::uint32_t k) const;

 private:
  [[nodiscard]] TopKResult rank(const FactorTable& queries, TopKQuery query) const;
  [[nodiscard]] CompressedMatrix seen_places(const CompressedRows& seen, std::span<const RowIndex> rows) const;

  const FactorTable& factors_;  // of all items of the model
  Backend& backend_;
  std::vector<RowIndex> items_;      // ascending; an item's place here is its row in `table_`
  std::vector<RowIndex> tie_order_;  // by place
  bool are_all_;                     // a place is the row of the model
  std::unique_ptr<Buffer> table_;
};

/// Calls `visit` with `rows`, in their order, so many at a time that lists of `k` for them take some 8 MiB at most.
void in_batches(std::span<const RowIndex> rows, std::uint32_t k,
                const std::function<void(std::span<const RowIndex>)>& visit);

}  // namespace concerto
