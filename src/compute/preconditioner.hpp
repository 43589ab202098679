// The inverse of the preconditioner of conjugate gradient (CgVariant), in portable code.
#pragma once

#include <cstddef>
#include <span>
#include <utility>
#include <vector>

#include "compute/backend.hpp"

namespace concerto {

/// Returns M^-1 for the `rank` x `rank` Gram matrix Y^T Y in `matrix`, or an empty vector if the variant has no
/// preconditioner. Uses Gauss-Jordan elimination without pivoting, because M is positive definite.
template <class Real>
[[nodiscard]] std::vector<Real> inverse_preconditioner(std::vector<Real> matrix, std::size_t rank,
                                                       const CgVariant& variant) {
  if (!variant.is_preconditioned()) return {};
  double trace = 0.0;
  for (std::size_t k = 0; k < rank; ++k) trace += matrix[k * rank + k];
  const auto weight = static_cast<Real>(variant.weight(trace));
  for (Real& value : matrix) value *= weight;
  for (std::size_t k = 0; k < rank; ++k) matrix[k * rank + k] += 1;
  for (std::size_t k = 0; k < rank; ++k) {
    Real* const pivot_row = &matrix[k * rank];
    const Real scale = 1 / std::exchange(pivot_row[k], Real{1});
    for (std::size_t c = 0; c < rank; ++c) pivot_row[c] *= scale;
    for (std::size_t r = 0; r < rank; ++r) {
      if (r == k) continue;
      Real* const row = &matrix[r * rank];
      const Real factor = std::exchange(row[k], Real{0});
      for (std::size_t c = 0; c < rank; ++c) row[c] -= factor * pivot_row[c];
    }
  }
  return matrix;
}

/// Returns the full symmetric matrix for an upper triangle that is packed row by row. The result is empty if `upper` is
/// empty.
template <class Real>
[[nodiscard]] std::vector<Real> unpack_symmetric(std::span<const float> upper, std::size_t rank) {
  std::vector<Real> matrix(upper.empty() ? 0 : rank * rank);
  for (std::size_t i = 0, k = 0; k < upper.size(); ++i) {
    for (std::size_t j = i; j < rank; ++j, ++k) matrix[i * rank + j] = matrix[j * rank + i] = upper[k];
  }
  return matrix;
}

}  // namespace concerto
