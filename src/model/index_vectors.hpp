// Vectors for an inner-product index. The inner product of a user's and an item's vector is the model's score.
#pragma once

#include "concerto/model/model.hpp"

namespace concerto {

/// A model with biases gets two more columns: (1, mean + bias) for a user, and (bias, 1) for an item. An item without
/// interactions gets a bias that ranks it low. The factors of other models are returned as they are.
[[nodiscard]] FactorTable index_vectors(const Model& model, Side side, const FactorTable& factors);

/// The model with these vectors as its factors, and without biases. Users that are read on demand remain so.
[[nodiscard]] Model with_index_vectors(Model model);

}  // namespace concerto
