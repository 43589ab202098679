// The state of a row during a pass of SGD.
#pragma once

namespace concerto::cuda {

/// The per-row values that an update needs besides the row's factors.
struct alignas(16) SgdRowState {
  float accumulator;
  float bias;
  float decay;       ///< The weight decay of the factors, lambda n^(nu - 1).
  float bias_decay;  ///< The weight decay of the bias, lambda_b n^(nu - 1).
};

}  // namespace concerto::cuda
