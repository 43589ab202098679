// How a backend is made. Each function lives in the library of its backend; only src/machine calls them.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/thread_pool.hpp"
#include "compute/backend.hpp"
#include "compute/sgd_order.hpp"

namespace concerto {

/// The specification: serial, double accumulation. `limits`: those of the backend whose SGD it is compared with.
[[nodiscard]] std::unique_ptr<Backend> make_reference_backend(const SgdLimits& limits = {});

/// Threads and SIMD. `pool` must outlive the backend.
[[nodiscard]] std::unique_ptr<Backend> make_cpu_backend(ThreadPool& pool);

/// Working memory of the cpu backend beyond ratings and tables: Grams, per-thread scratch, SGD grid. Bytes.
[[nodiscard]] std::uint64_t cpu_working_bytes(const MemoryShape& shape);

/// In which precision a backend reads the fixed side of a step: bf16 halves the bytes; fp32 is the whole value.
enum class Gather : std::uint8_t { kBf16, kFp32 };

/// With bf16, ALS steps read the rounded copy that Backend::prepare_fixed makes, except for the exact solves of rows
/// with fewer entries than factors. If the processor has bf16 dot products, Gram matrices of that copy and softmax
/// steps use them. Sums and all other operations stay in fp32.
[[nodiscard]] std::unique_ptr<Backend> make_cpu_backend(ThreadPool& pool, Gather gather);

struct CudaOptions {
  Gather gather = Gather::kBf16;
  bool deterministic = false;            ///< no float atomics, fixed order: the same bytes each time
  std::uint64_t memory_limit_bytes = 0;  ///< of GPU memory; 0: what the GPU has
  int device = 0;                        ///< The number of the GPU among those that the process sees.
};

/// Whether the cuda backend can run here: "" if so, else why not, in a few words ("this machine has no NVIDIA driver").
/// A program built without CUDA says so.
[[nodiscard]] std::string cuda_obstacle();
/// Whether this process sees a GPU, even one that cannot be used.
[[nodiscard]] bool cuda_is_present();
/// One GPU. Error{kUnsupported} saying cuda_obstacle() where there is one.
[[nodiscard]] std::unique_ptr<Backend> make_cuda_backend(const CudaOptions& options);
/// Into how many blocks the cuda backend cuts for SGD, on any device, so that its order does not depend on the device.
/// The blocks of a stratum run at the same time: one for each of the 132 multiprocessors of an H100 or H200 as soon as
/// that leaves a block 256 entries (from 4.5 million entries on), two of them from a billion entries on. More blocks
/// cost: at 99 million ratings of 480,189 users, 132 blocks a side leave runs of about two entries of one user.
[[nodiscard]] constexpr SgdLimits cuda_sgd_limits() noexcept {
  return {.entries_per_block = 16384,
          .few_blocks_per_side = 132,
          .min_block_entries = 256,
          .max_blocks_per_side = 264,
          .item_block_bytes = 0};
}
/// GPU memory that a run takes: ratings, tables, scratch; and what the GPU has left now. Bytes. Without a GPU 0.
[[nodiscard]] std::uint64_t cuda_device_bytes(const MemoryShape& shape, Gather gather);
/// Host memory that the cuda backend takes beyond the caller's ratings and tables: offsets and plans. Bytes.
[[nodiscard]] std::uint64_t cuda_host_bytes(const MemoryShape& shape);
[[nodiscard]] std::uint64_t cuda_available_bytes();
/// The same three functions for a given GPU. Those above ask GPU 0.
[[nodiscard]] std::string cuda_obstacle(int device);
[[nodiscard]] std::uint64_t cuda_device_bytes(const MemoryShape& shape, Gather gather, int device);
[[nodiscard]] std::uint64_t cuda_available_bytes(int device);
/// The GPU memory that evaluating a model of this shape, or recommending from it, takes.
[[nodiscard]] std::uint64_t cuda_ranking_bytes(const MemoryShape& shape, Gather gather);

/// The vector instruction sets that this processor offers and the cpu backend was built for, best first ("AVX3",
/// "AVX2", ...), and a switch to one of them for tests ("" = best). Not thread-safe; process-wide.
[[nodiscard]] std::vector<std::string> cpu_instruction_sets();
void select_cpu_instruction_set(const std::string& name);

}  // namespace concerto
