// Explains a recommendation by splitting an item's score into the contributions of the user's interactions.
//
// With the items fixed, a user's factors solve a linear system A x = b, where b is a sum over the user's interactions.
// The score is therefore such a sum too. Interaction k contributes right_k y^T A^-1 y_k, where y holds the factors of
// the explained item, and y_k those of the interaction's item (objective.hpp; Hu, Koren and Volinsky 2008, section 5).
#pragma once

#include <span>
#include <vector>

#include "concerto/model/factors.hpp"
#include "concerto/model/objective.hpp"

#include "base/thread_pool.hpp"

namespace concerto {

struct Explanation {
  double base = 0.0;          ///< The mean rating plus the item's bias for explicit models, and 0 otherwise.
  std::vector<double> parts;  ///< The contribution of each interaction, in the order given.
  [[nodiscard]] double score() const noexcept;
};

/// Explains the score of `item` for a user who interacted with the rows of `items` listed in `history`. `values` has
/// one value per interaction, or is empty if all are 1. Up to rounding, the score equals that of a user folded in from
/// these interactions (fold_in.hpp). With the softmax loss, the parts are cosine similarities to the item, and
/// `Explanation::score` is meaningless. Throws Error{kUnsupported} if `objective.nonnegative` is set.
///
/// For a squared loss, takes O(rank^3 + history * rank^2) time, plus O(items * rank^2) if the objective includes
/// unobserved pairs.
[[nodiscard]] Explanation explain(const FactorTable& items, const Objective& objective,
                                  std::span<const RowIndex> history, std::span<const float> values, RowIndex item,
                                  ThreadPool& pool);

/// Explains the score of `item` in a model that has cold items. `cold_rows` lists them in ascending order, and they are
/// left out of the sums over all items. `trained_rows` is the number of item rows during training. The other arguments
/// are as in the overload without cold items.
[[nodiscard]] Explanation explain(const FactorTable& items, const Objective& objective,
                                  std::span<const RowIndex> history, std::span<const float> values, RowIndex item,
                                  ThreadPool& pool, std::span<const RowIndex> cold_rows, RowIndex trained_rows);

}  // namespace concerto
