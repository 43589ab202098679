// Operations on dense item-by-item matrices for the baseline models. The CPU backend implements them.
#pragma once

#include <cstddef>
#include <span>

#include "base/thread_pool.hpp"

namespace concerto {

/// Inverts a symmetric positive definite `size` x `size` matrix in place. Reads the lower triangle and writes the whole
/// matrix. Returns false if the matrix is not positive definite, in which case its contents are destroyed.
///
/// Takes size^3 flops in fp32, and scratch memory for two panels of 128 columns. The result does not depend on the
/// number of threads.
[[nodiscard]] bool invert_positive_definite(std::span<float> matrix, std::size_t size, ThreadPool& pool);

}  // namespace concerto
