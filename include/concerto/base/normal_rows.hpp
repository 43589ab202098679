// Many values of normal_at (rng.hpp) at once: the same bits, several times as fast.
#pragma once

#include <cstdint>
#include <span>

namespace concerto {

/// values[column] = normal_at(seed, table, row, column).
void normal_row(std::uint64_t seed, std::uint32_t table, std::uint32_t row, std::span<float> values) noexcept;

}  // namespace concerto
