// The GPU self-check: small problems are solved with the kernels that a run will use, and compared with the CPU.
//
// Each check returns an empty string if the GPU passes. Otherwise it returns one line for a bug report, with the
// operation, the expected and actual values or the error, the device and the program's version. A process solves each
// problem once and remembers the result. If the GPU runs out of memory, the check throws Error{kOutOfMemory} instead of
// reporting a failure. All functions are thread-safe.
#pragma once

#include <string>

#include "compute/backend.hpp"
#include "compute/backends.hpp"

namespace concerto {

/// The properties of a run, other than its `MemoryShape`, that determine which kernels it uses.
struct GpuKernelNeeds {
  bool has_features = false;
  bool is_job = false;
};

/// Checks copies to and from the device, matrix products and top-k lists.
[[nodiscard]] std::string check_gpu_ranking(const CudaOptions& options);

/// Checks the solver and the loss for this kind of training. The problem's size does not grow with that of the data.
[[nodiscard]] std::string check_gpu_solver(const CudaOptions& options, const MemoryShape& shape,
                                           const GpuKernelNeeds& uses = {});

/// Checks metrics and copies of rows for a model of this shape.
[[nodiscard]] std::string check_gpu_evaluation(const CudaOptions& options, const MemoryShape& shape);

/// Checks all kernels that a training run can launch, except for those of check_gpu_ranking(). This also loads them,
/// which must not happen later: loading a kernel can wait for an exchange whose peer has died.
[[nodiscard]] std::string check_gpu_training(const CudaOptions& options, MemoryShape shape, const GpuKernelNeeds& uses);

/// Discards the remembered results. For tests.
void forget_gpu_checks();

}  // namespace concerto
