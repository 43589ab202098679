// The preconditioner of conjugate gradient (CgVariant), in the basis in which a step works. Private to kernels/cpu.
#pragma once

#include <cstddef>
#include <span>

#include "concerto/base/aligned.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/compute/backend.hpp"

namespace concerto::cpu {

struct Preconditioner {
  /// In the model's basis. `gram` has `size` rows of `size` floats, and the inverse is padded to `width`.
  Preconditioner(const CgVariant& variant, const float* gram, std::size_t size, std::size_t width, ThreadPool& pool);
  /// In the eigenbasis of Y^T Y, where the inverse is diagonal.
  Preconditioner(const CgVariant& variant, std::span<const float> eigenvalues);

  double gram_weight;            ///< As the variant has it.
  float weight = 0.0F;           ///< M = I + weight Y^T Y.
  AlignedVector<float> inverse;  ///< M^-1, or its diagonal.
};

}  // namespace concerto::cpu
