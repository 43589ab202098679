// Conjugate gradient from the row's present value, for any way to apply the row's matrix, by one thread block.
//
// Source: Hestenes and Stiefel 1952; Takacs, Pilaszy and Tikk 2011 for its use here. Stops as compute/backend.hpp says.
#pragma once

#include "als/rows/cg_stopping.cuh"
#include "als/rows/row_system.cuh"

namespace concerto::cuda {

/// A p for a packed matrix: component c of the product, by one thread. 2 * width reads of shared memory without bank
/// conflicts for 32 neighbouring c.
__device__ inline float packed_product(const float* matrix, const float* p, unsigned width, unsigned c) {
  const float* row = matrix + packed_floats(c);
  float low = 0.0F;
  float high = 0.0F;
  for (unsigned j = 0; j <= c; ++j) low += row[j] * p[j];
  const float* column = matrix + packed_floats(c + 1) + c;
  for (unsigned i = c + 1; i < width; ++i) {
    high += *column * p[i];
    column += i + 1;
  }
  return low + high;
}

/// Writes M^-1 r to `out`, and returns its product with r. Each thread writes the columns that it reads afterwards.
__device__ inline float precondition(const CgArguments& cg, const float* residual, unsigned width, float* out,
                                     float* scratch) {
  if (cg.inverse != nullptr) __syncthreads();
  float norm = 0.0F;
  for (unsigned c = threadIdx.x; c < width; c += blockDim.x) {
    float value = residual[c];
    if (cg.inverse != nullptr) {
      value = 0.0F;
      for (unsigned j = 0; j < width; ++j) value += cg.inverse[j * cg.inverse_stride + c] * residual[j];
    }
    out[c] = value;
    norm += value * residual[c];
  }
  return block_sum(norm, scratch);
}

/// Improves `x` (shared memory, width floats) by the row's steps towards A x = right. `apply(p, out)` writes A p
/// by the whole block and returns synchronized. residual, direction, image: shared memory, width floats each.
template <class Apply>
__device__ void solve_by_cg(const Apply& apply, const float* right, unsigned width, const CgArguments& cg, RowIndex row,
                            float* x, float* residual, float* direction, float* image, float* scratch) {
  apply(x, image);
  float right_norm = 0.0F;
  for (unsigned c = threadIdx.x; c < width; c += blockDim.x) {
    residual[c] = right[c] - image[c];
    right_norm += right[c] * right[c];
  }
  right_norm = block_sum(right_norm, scratch);
  float norm = precondition(cg, residual, width, direction, scratch);
  const float floor = cg_stop_threshold(right_norm, norm, cg.tolerance);
  for (std::uint32_t left = cg.steps(row); left > 0 && norm > floor; --left) {
    __syncthreads();  // all of the direction is written
    apply(direction, image);
    float curvature = 0.0F;
    for (unsigned c = threadIdx.x; c < width; c += blockDim.x) curvature += direction[c] * image[c];
    curvature = block_sum(curvature, scratch);
    if (!(curvature > 0.0F)) break;
    const float length = norm / curvature;
    for (unsigned c = threadIdx.x; c < width; c += blockDim.x) {
      x[c] += length * direction[c];
      residual[c] -= length * image[c];
    }
    if (left == 1) break;
    const float next = precondition(cg, residual, width, image, scratch);
    const float share = next / norm;
    for (unsigned c = threadIdx.x; c < width; c += blockDim.x) direction[c] = image[c] + share * direction[c];
    norm = next;
  }
  __syncthreads();
}

}  // namespace concerto::cuda
