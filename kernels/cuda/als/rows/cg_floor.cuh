// When a row's conjugate gradient has done enough, as compute/backend.hpp says: the same for all its kernels.
#pragma once

#include "concerto/compute/backend.hpp"

#include "device/simt.cuh"

namespace concerto::cuda {

/// No step is made from a residual whose squared norm is at most this. Of the squared norms of the right side and of
/// the warm start's residual.
__device__ inline float cg_floor(float right_norm, float first_norm, float tolerance) {
  const float negligible = static_cast<float>(kCgNegligible) * right_norm;
  const float enough = tolerance * tolerance * first_norm;
  return enough > negligible ? enough : negligible;
}

}  // namespace concerto::cuda
