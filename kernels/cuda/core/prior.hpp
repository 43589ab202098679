// The kernels' view of the priors towards which rows are regularized (`SolveStep::prior`).
#pragma once

#include "concerto/base/ids.hpp"

namespace concerto::cuda {

/// All pointers are null for a step without priors.
struct Prior {
  const float* factors = nullptr;  ///< The prior factors, with the same stride as the target matrix.
  const float* biases = nullptr;
  const float* bias_penalties = nullptr;

  /// Returns what the prior adds to the right side of a row's bias.
  [[nodiscard]] constexpr float bias_term(RowIndex row) const {
    return biases != nullptr ? bias_penalties[row] * biases[row] : 0.0F;
  }
};

}  // namespace concerto::cuda
