// Small vectorized loops over rows of tables, shared by SGD, the measures and ranking; compiled once
// for each instruction set. Rows are `stride` floats (FactorTable::stride()), cache-line aligned, zero beyond the rank.
#pragma once

#include <cstddef>

#include "concerto/base/aligned.hpp"

namespace concerto::cpu {

/// |row|^2.
[[nodiscard]] float squared_norm(const float* row, std::size_t stride);

}  // namespace concerto::cpu
