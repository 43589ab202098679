// Explains a recommendation by splitting an item's score into the contributions of the user's interactions.
//
// With the items fixed, a user's factors solve a linear system A x = b, where b is a sum over the user's interactions.
// The score is therefore such a sum too. Interaction k contributes right_k y^T A^-1 y_k, where y holds the factors of
// the explained item, and y_k those of the interaction's item (objective.hpp; Hu, Koren and Volinsky 2008, section 5).
#pragma once

#include <vector>

namespace concerto {

struct Explanation {
  double base = 0.0;          ///< The mean rating plus the item's bias for explicit models, and 0 otherwise.
  std::vector<double> parts;  ///< The contribution of each interaction, in the order given.
  [[nodiscard]] double score() const noexcept;
};

}  // namespace concerto
