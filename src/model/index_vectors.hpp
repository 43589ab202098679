// Vectors for an inner-product index. The inner product of a user's and an item's vector is the model's score, apart
// from any repeat counts. For a model without biases, it omits the mean rating, which does not affect the ranking.
#pragma once

#include "concerto/model/model.hpp"

namespace concerto {

/// Returns the index vectors for `factors`. A model with biases gets two more columns: (1, mean + bias) for a user, and
/// (bias, 1) for an item. An unused item row (see `IdMap::is_used`) gets a bias that ranks it low. Without biases, the
/// factors are returned unchanged.
[[nodiscard]] FactorTable index_vectors(const Model& model, Side side, const FactorTable& factors);

/// Returns a model without biases whose factors are the `index_vectors` of `model`. If `model` has biases, the users
/// of the result are read on demand.
[[nodiscard]] Model with_index_vectors(Model model);

}  // namespace concerto
