// The eigendecomposition of a Gram matrix. It is computed on the CPU, even for the GPU backend.
#pragma once

#include <cstddef>
#include <vector>

namespace concerto::cpu {

struct Eigenbasis {
  std::vector<double> values;
  std::vector<float> vectors;  ///< Each row is an eigenvector.
};

/// Returns the eigenvalues and eigenvectors of a symmetric `width` x `width` matrix. The input and the result are zero
/// beyond `rank`. Takes about 9 rank^3 flops on one thread.
[[nodiscard]] Eigenbasis compute_eigenbasis(const float* matrix, std::size_t rank, std::size_t width);

}  // namespace concerto::cpu
