// When a row's conjugate gradient has done enough, as compute/backend.hpp says: the same for all its kernels.
#pragma once

#include "concerto/compute/backend.hpp"

#include "device/simt.cuh"

namespace concerto::cuda {

/// What conjugate gradient needs to know besides the systems of the rows.
struct CgArguments {
  std::uint32_t most_steps = 0;
  float tolerance = 0.0F;
  CgVariant variant;
  const float* counts = nullptr;   ///< RowTerms::counts
  const float* inverse = nullptr;  ///< M^-1, or null
  std::uint32_t inverse_stride = 0;

  CgArguments() = default;
  /// `step` is a SolveStep or a SystemsStep.
  template <class Step>
  CgArguments(const Step& step, const float* its_counts, const float* its_inverse, std::size_t stride)
      : most_steps(step.cg_steps),
        tolerance(static_cast<float>(step.cg_tolerance)),
        variant(step.variant),
        counts(its_counts),
        inverse(its_inverse),
        inverse_stride(static_cast<std::uint32_t>(stride)) {}

  [[nodiscard]] __device__ std::uint32_t steps(RowIndex row) const { return variant.steps(counts[row], most_steps); }
};

/// No step is made from a residual whose squared norm is at most this. Of the squared norms of the right side and of
/// the warm start's residual.
__device__ inline float cg_floor(float right_norm, float first_norm, float tolerance) {
  const float negligible = static_cast<float>(kCgNegligible) * right_norm;
  const float enough = tolerance * tolerance * first_norm;
  return enough > negligible ? enough : negligible;
}

}  // namespace concerto::cuda
