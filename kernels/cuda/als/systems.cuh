// Row systems on their way to and from host memory (systems.cu): what their two halves, up to widest_system() and
// above, share.
#pragma once

#include "als/rows/row_system.cuh"
#include "compute/backend.hpp"
#include "core/cuda_backend.hpp"

namespace concerto::cuda {

/// Where element (row, column), column >= row, lies in an upper triangle that is packed row by row.
__host__ __device__ constexpr std::uint64_t upper_place(std::uint64_t rank, std::uint64_t row, std::uint64_t column) {
  return row * (2 * rank + 1 - row) / 2 + column - row;
}

/// Writes a symmetric matrix of stride x stride floats, with zero padding, from its upper triangle in device memory.
void unpack_gram(const Stream& stream, const float* upper, std::uint32_t rank, std::size_t stride, float* whole);

/// Above widest_system() (systems_large.cu): as many systems as there is scratch for matrices.
[[nodiscard]] std::uint32_t large_systems_at_a_time(std::uint32_t rank) noexcept;
/// The systems of `rows`, packed, to `systems` in device memory.
void sum_large_systems(MemoryPool& pool, const Stream& stream, const RatingsBuffer& ratings, const TableBuffer& fixed,
                       const Objective& objective, RowRange rows, float* systems);
/// Solves those of `rows` that have entries. `systems` in device memory begin with that of rows.begin.
void solve_large_systems(MemoryPool& pool, const Stream& stream, const SystemArguments& arguments,
                         std::span<const EntryIndex> counts, RowRange rows, const float* systems);

}  // namespace concerto::cuda
