// An update trains on all pairs that it is given, including those that a later split holds out. Such pairs must not
// count as test data of the updated model.
#pragma once

#include "concerto/data/held_out.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// Removes from `test` the pairs that `updated` stores as trained, and returns them. Both use the rows of `tested`.
[[nodiscard]] CompressedMatrix take_trained_pairs(HeldOut& test, const Model& tested, const Model& updated);

}  // namespace concerto
