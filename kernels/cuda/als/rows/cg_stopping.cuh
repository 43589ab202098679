// The stopping rule and parameters of conjugate gradient for the row solvers in als/, as specified in
// compute/backend.hpp.
#pragma once

#include "compute/backend.hpp"
#include "device/simt.cuh"

namespace concerto::cuda {

/// The inputs of conjugate gradient other than the rows' linear systems.
struct CgArguments {
  std::uint32_t most_steps = 0;
  float tolerance = 0.0F;
  CgVariant variant;
  const float* counts = nullptr;   ///< Each row's number of counted interactions (see `Objective::counts`).
  const float* inverse = nullptr;  ///< The inverse preconditioner M^-1, or null.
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

/// Returns the squared residual norm at or below which conjugate gradient stops. `right_norm` and `first_norm` are the
/// squared norms of the right side and of the initial residual.
__device__ inline float cg_stop_threshold(float right_norm, float first_norm, float tolerance) {
  const float negligible = static_cast<float>(kCgNegligible) * right_norm;
  const float enough = tolerance * tolerance * first_norm;
  return enough > negligible ? enough : negligible;
}

}  // namespace concerto::cuda
