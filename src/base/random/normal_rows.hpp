// Computes a whole row of `normal_at` values (see rng.hpp). The results are bit-identical to individual calls, but
// several times faster.
#pragma once

#include <cstdint>
#include <span>

namespace concerto {

/// Sets `values[column]` to `normal_at(seed, table, row, column)` for every column.
void normal_row(std::uint64_t seed, std::uint32_t table, std::uint32_t row, std::span<float> values) noexcept;

}  // namespace concerto
