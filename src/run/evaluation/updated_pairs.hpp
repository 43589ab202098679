// Removes the pairs that a model was updated with from a test set. An update trains on all pairs that it is given,
// including those that a later split holds out, so they must not count as test data.
#pragma once

#include "concerto/model/model.hpp"

#include "data/held_out.hpp"

namespace concerto {

/// Removes from `test` the pairs that `updated` stores as trained, and returns them. `test` and the result use the row
/// numbers of `tested`.
[[nodiscard]] CompressedMatrix take_trained_pairs(HeldOut& test, const Model& tested, const Model& updated);

}  // namespace concerto
