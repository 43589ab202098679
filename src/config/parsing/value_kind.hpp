// The kind of values in a data set, as guessed from its column names.
#pragma once

#include <cstdint>

namespace concerto::config {

enum class ValueKind : std::uint8_t { kRatings, kAmounts, kNone };

}  // namespace concerto::config
