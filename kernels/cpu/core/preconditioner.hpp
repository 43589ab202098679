// The preconditioner for conjugate gradient (see `CgVariant`), in the basis that a step uses. Private to kernels/cpu.
#pragma once

#include <cstddef>
#include <span>

#include "concerto/base/aligned.hpp"

#include "base/thread_pool.hpp"
#include "compute/backend.hpp"

namespace concerto::cpu {

struct Preconditioner {
  /// Builds the preconditioner in the model's basis. `gram` is `size` x `size`, and the inverse is padded to `width`.
  Preconditioner(const CgVariant& variant, const float* gram, std::size_t size, std::size_t width, ThreadPool& pool);
  /// Builds the preconditioner in the eigenbasis of Y^T Y, where the inverse is diagonal.
  Preconditioner(const CgVariant& variant, std::span<const float> eigenvalues);

  double gram_weight;            ///< A copy of `CgVariant::gram_weight`.
  float weight = 0.0F;           ///< The weight in M = I + weight Y^T Y.
  AlignedVector<float> inverse;  ///< M^-1, or only its diagonal in the eigenbasis.
};

}  // namespace concerto::cpu
