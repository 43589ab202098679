// Inverts the preconditioner by Gauss-Jordan elimination in one thread block. compute/preconditioner.hpp has the host
// version.
#include "core/preconditioner.hpp"
#include "device/launch.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kInverseBlock = 512;

/// Writes the inverse of I + weight * `gram` to `matrix`. Shared memory holds the pivot row and the pivot column.
__global__ void __launch_bounds__(kInverseBlock)
    invert_shifted_gram(const float* gram, std::uint64_t size, CgVariant variant, float* matrix) {
  auto* const pivot_row = reinterpret_cast<float*>(dynamic_shared());
  float* const pivot_column = pivot_row + size;
  const auto for_each_element = [size](const auto& visit) {
    for (std::uint64_t r = threadIdx.x / 32; r < size; r += kInverseBlock / 32) {
      for (std::uint64_t c = threadIdx.x % 32; c < size; c += 32) visit(r, c);
    }
  };
  float trace = 0.0F;
  for (std::uint64_t k = 0; k < size; ++k) trace += gram[k * size + k];
  const auto weight = static_cast<float>(variant.weight(trace));
  for_each_element([&](std::uint64_t r, std::uint64_t c) {
    matrix[r * size + c] = weight * gram[r * size + c] + (r == c ? 1.0F : 0.0F);
  });
  for (std::uint64_t k = 0; k < size; ++k) {
    __syncthreads();
    for (std::uint64_t c = threadIdx.x; c < size; c += kInverseBlock) {
      pivot_row[c] = (c == k ? 1.0F : matrix[k * size + c]) / matrix[k * size + k];
      pivot_column[c] = matrix[c * size + k];
    }
    __syncthreads();
    for_each_element([&](std::uint64_t r, std::uint64_t c) {
      float& value = matrix[r * size + c];
      value = r == k ? pivot_row[c] : (c == k ? 0.0F : value) - pivot_column[r] * pivot_row[c];
    });
  }
}

}  // namespace

DeviceArray<float> invert_preconditioner(MemoryPool& pool, const Stream& stream, const float* gram, std::size_t size,
                                         const CgVariant& variant) {
  if (!variant.is_preconditioned()) return {};
  DeviceArray<float> inverse(pool, size * size, "the preconditioner");
  launch(stream, "invert_shifted_gram", invert_shifted_gram,
         {.grid_x = 1, .block = kInverseBlock, .shared_bytes = 2 * size * sizeof(float)}, gram, size, variant,
         inverse.data());
  return inverse;
}

const float* cached_preconditioner(MemoryPool& pool, const Stream& stream, const SolveStep& step) {
  if (!step.variant.is_preconditioned()) return nullptr;
  const auto& gram = buffer_as<GramBuffer>(step.gram);
  if (gram.inverted_weight != step.variant.gram_weight) {
    gram.inverse = invert_preconditioner(pool, stream, gram.values.data(), gram.stride, step.variant);
    gram.inverted_weight = step.variant.gram_weight;
  }
  return gram.inverse.data();
}

}  // namespace concerto::cuda
