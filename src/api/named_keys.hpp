// Distinguishes the fields of a `Config` that a program has set from those that have their defaults.
#pragma once

#include "concerto/config/config.hpp"

namespace concerto {

/// Returns the configuration that the keys in `config.named` alone would give. A field that differs from it was set by
/// the program, and so counts as explicitly given.
[[nodiscard]] Config implied_by_named_keys(const Config& config);

}  // namespace concerto
