// Small vectorized loops over rows of tables, shared by SGD, the measures and ranking; compiled once
// for each instruction set. Rows are `stride` floats (FactorTable::stride()), cache-line aligned, zero beyond the rank.
#pragma once

#include <cstddef>
#include <span>

#include "concerto/base/aligned.hpp"
#include "concerto/base/ids.hpp"

namespace concerto::cpu {

/// |row|^2.
[[nodiscard]] float squared_norm(const float* row, std::size_t stride);

/// products[k] = x . table[rows[k]], the rows gathered from memory; sums in fp32. Only the first `count` are
/// computed, and the following ones are prefetched for the next call.
void gathered_products(const float* x, const float* table, std::size_t stride, std::span<const RowIndex> rows,
                       std::size_t count, float* products);

}  // namespace concerto::cpu
