// What the values of a data set are, as far as its column names tell.
#pragma once

#include <cstdint>

namespace concerto::config {

enum class ValueKind : std::uint8_t { kRatings, kAmounts, kNone };

}  // namespace concerto::config
