// Telling the fields that a program has set in a Config from those that have their defaults.
#pragma once

#include "concerto/config/config.hpp"

namespace concerto {

/// What the named keys alone would give. A field with another value was set by the program, and so counts as given.
[[nodiscard]] Config implied_by_named_keys(const Config& config);

}  // namespace concerto
