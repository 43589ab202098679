// The preconditioner of conjugate gradient (CgVariant). It is inverted on the device, so the host need not wait.
#pragma once

#include "core/cuda_backend.hpp"

namespace concerto::cuda {

/// Returns M^-1 for a Gram matrix of size x size floats, or an empty array if the variant has no preconditioner.
[[nodiscard]] DeviceArray<float> invert_preconditioner(MemoryPool& pool, const Stream& stream, const float* gram,
                                                       std::size_t size, const CgVariant& variant);

/// Returns M^-1 for a step, or null if it has no preconditioner. The result is cached with the Gram matrix.
[[nodiscard]] const float* cached_preconditioner(MemoryPool& pool, const Stream& stream, const SolveStep& step);

}  // namespace concerto::cuda
