// Why an item is recommended: what each entry of a user adds to its score.
//
// With the items fixed, a user's factors solve a linear system whose right side is a sum over their entries, so a score
// is such a sum too: entry k adds right_k y' A^-1 y_k, y and y_k the factors of the item and of the entry's item
// (objective.hpp; Hu, Koren and Volinsky 2008, section 5).
#pragma once

#include <span>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/model/factors.hpp"
#include "concerto/model/objective.hpp"

namespace concerto {

struct Explanation {
  double base = 0.0;          ///< explicit: the mean and the item's bias; else 0
  std::vector<double> parts;  ///< of each entry, in the order given
  [[nodiscard]] double score() const noexcept;
};

/// `history`: rows of `items`; `values` one for each, or empty where each is 1. The score is that of the user folded in
/// from these entries (fold_in.hpp), to rounding. O(items * rank^2) where unobserved pairs count, and O(rank^3).
/// With the softmax loss, the parts are cosine similarities to the item, and score() has no meaning.
[[nodiscard]] Explanation explain(const FactorTable& items, const Objective& objective,
                                  std::span<const RowIndex> history, std::span<const float> values, RowIndex item,
                                  ThreadPool& pool);

/// The same for items among which some are cold. These stay out of the sums over all items, of which training had
/// `trained_rows`. `cold_rows` ascend.
[[nodiscard]] Explanation explain(const FactorTable& items, const Objective& objective,
                                  std::span<const RowIndex> history, std::span<const float> values, RowIndex item,
                                  ThreadPool& pool, std::span<const RowIndex> cold_rows, RowIndex trained_rows);

}  // namespace concerto
