// What the values of the training data mean, which decides the default objective.
#pragma once

#include <cstdint>

namespace concerto::config {

enum class ValueKind : std::uint8_t {
  kRatings,  ///< Varying values whose column has no name, or a name such as "rating".
  kAmounts,  ///< Varying measurements. They are fitted like ratings, unless model.auto asks for lists.
  kNone,     ///< There are no values to fit: none at all, counts, a constant, or true and false.
};

}  // namespace concerto::config
