// The vectorized norm of a row, for SGD, the loss and ranking. Compiled once for each instruction set. A row has
// `stride` floats (`FactorTable::stride()`), is aligned to a cache line, and is zero beyond the rank.
#pragma once

#include <cstddef>

#include "concerto/base/aligned.hpp"

namespace concerto::cpu {

/// |row|^2.
[[nodiscard]] float squared_norm(const float* row, std::size_t stride);

}  // namespace concerto::cpu
