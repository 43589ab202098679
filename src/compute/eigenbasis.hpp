// The eigenvectors of a Gram matrix. The cpu backend computes them, also for a GPU.
#pragma once

#include <cstddef>
#include <vector>

namespace concerto::cpu {

struct Eigenbasis {
  std::vector<double> values;
  std::vector<float> vectors;  ///< Each row is an eigenvector.
};

/// `matrix` is symmetric, and has `width` rows of `width` floats. It and the result are zero beyond the `rank`. One
/// thread does about 9 rank^3 flops.
[[nodiscard]] Eigenbasis eigenbasis_of(const float* matrix, std::size_t rank, std::size_t width);

}  // namespace concerto::cpu
