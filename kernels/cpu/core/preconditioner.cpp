// Implements the preconditioner for conjugate gradient (see preconditioner.hpp).
#include "core/preconditioner.hpp"

#include <algorithm>
#include <numeric>

#include "compute/dense.hpp"

namespace concerto::cpu {

Preconditioner::Preconditioner(const CgVariant& variant, const float* gram, std::size_t size, std::size_t width,
                               ThreadPool& pool)
    : gram_weight(variant.gram_weight), inverse(width * width) {
  double trace = 0.0;
  for (std::size_t k = 0; k < size; ++k) trace += gram[k * size + k];
  weight = static_cast<float>(variant.weight(trace));
  for (std::size_t r = 0; r < size; ++r) {
    for (std::size_t c = 0; c <= r; ++c) inverse[r * width + c] = weight * gram[r * size + c];
  }
  for (std::size_t k = 0; k < width; ++k) inverse[k * width + k] += 1.0F;
  // The inversion fails only if the Gram matrix is not finite. With a zero inverse, no row takes a step, and the loss
  // reveals the divergence.
  if (!invert_positive_definite(inverse, width, pool)) std::ranges::fill(inverse, 0.0F);
}

Preconditioner::Preconditioner(const CgVariant& variant, std::span<const float> eigenvalues)
    : gram_weight(variant.gram_weight),
      weight(static_cast<float>(variant.weight(std::accumulate(eigenvalues.begin(), eigenvalues.end(), 0.0)))) {
  for (const float value : eigenvalues) inverse.push_back(1.0F / (1.0F + weight * value));
}

}  // namespace concerto::cpu
