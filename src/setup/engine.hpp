// Creates the thread pool and the backend that a command's configuration asks for.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "concerto/base/log.hpp"
#include "concerto/base/processors.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/compute/backend.hpp"
#include "concerto/config/config.hpp"

#include "setup/self_check.hpp"

namespace concerto {

/// Returns true if the CPU reads factors in bf16. Unlike a GPU, it does not do so with `compute.gather = "auto"`.
[[nodiscard]] inline bool gathers_bf16_on_cpu(const ComputeConfig& compute) {
  return compute.gather == "bf16";
}

class Engine {
 public:
  /// Starts the threads, and logs which backend runs and, with "auto", why. Throws Error{kUnsupported} if a backend
  /// that was named explicitly cannot run. A GPU must first pass the self-check of its ranking kernels
  /// (self_check.hpp). If it fails, "auto" warns and uses the CPU, and "cuda" throws Error{kIo} with the report.
  ///
  /// Unless `compute.threads` is set, `choose_threads` divides the processors among the `local_ranks` workers on this
  /// machine. Its choice is logged if there is a CPU quota, or if there are fewer threads than processors.
  Engine(ComputeConfig compute, const Log& log, unsigned local_ranks = 1);
  [[nodiscard]] ThreadPool& pool() noexcept { return pool_; }
  [[nodiscard]] Backend& backend() noexcept { return *backend_; }
  /// Returns why "auto" uses the CPU, or an empty string if it does not or if the backend was named explicitly.
  [[nodiscard]] const std::string& why_not_gpu() const noexcept { return why_not_gpu_; }
  /// Returns the backend for fold-in with this model. Fold-in reads the item factors in fp32, so that the lists of new
  /// users are the same everywhere. A GPU's solver is self-checked first. Does not change `backend()`.
  [[nodiscard]] Backend& fold_in_backend(const TableShape& items, const Objective& objective);
  /// Returns the backend for recency and updates, which solve `rows`. Unlike fold-in, they may use the GPU for the
  /// softmax loss. With "auto", the CPU replaces a GPU that lacks memory or fails the self-check. `what` names the work
  /// in the warning about memory.
  [[nodiscard]] std::shared_ptr<Backend> solving_backend(MemoryShape rows, const Objective& objective,
                                                         const std::string& what);

  /// Returns false if the backend is a GPU whose free memory cannot hold this training plus `more_bytes`.
  [[nodiscard]] bool has_room_for(const MemoryShape& shape, std::uint64_t more_bytes) const;
  /// Checks a GPU before training, and must be called before anything is stored in the backend. If the GPU has too
  /// little free memory, throws Error{kOutOfMemory}, or with "auto" warns and switches to the CPU. Otherwise runs the
  /// self-check, and handles a failure like the constructor. `what` begins the message, as in "training 3 users".
  void settle_for(const MemoryShape& shape, const std::string& what, std::uint64_t more_bytes = 0,
                  const GpuKernelNeeds& uses = {});

  /// Checks a GPU that has not been used yet before a model is evaluated or used for lists. It works like `settle_for`,
  /// except that an explicitly named GPU is tried even if it seems too small. `users` is the number of users that are
  /// in the backend at once.
  void settle_for_model(const TableShape& items, RowIndex users = kUsersOfLists);

 private:
  /// Runs a self-check, and returns why the GPU must not be used, or an empty string. Warns or throws if it fails.
  [[nodiscard]] std::string objection_to_gpu(const std::function<std::string()>& check) const;
  /// Returns a message on how much GPU memory is missing, or an empty string. Memory that the backend only keeps for
  /// reuse counts as free.
  [[nodiscard]] std::string gpu_shortage(std::uint64_t bytes, const std::string& what) const;
  [[nodiscard]] const std::shared_ptr<Backend>& exact_cpu();
  void leave_gpu(std::string why);
  /// Warns and returns true if the backend is "auto" and the GPU has less than `bytes` free.
  [[nodiscard]] bool lacks_room(std::uint64_t bytes, const std::string& what) const;

  static constexpr RowIndex kUsersOfLists = 65'536;

  ComputeConfig compute_;
  const Log& log_;
  Processors processors_ = processors_of_this_process();
  ThreadPool pool_;
  std::shared_ptr<Backend> backend_;
  std::shared_ptr<Backend> exact_cpu_;
  std::uint64_t measured_values_ = 0;  ///< The largest rows * rank for which `solving_backend` has checked the memory.
  bool has_left_fold_in_ = false;      ///< Whether `solving_backend` has rejected the GPU.
  std::string why_not_gpu_;
};

/// A backend, and why "auto" chose it, such as "no GPU: this machine has no NVIDIA driver". `reason` is empty if the
/// backend was named explicitly.
struct ChosenBackend {
  std::unique_ptr<Backend> backend;
  std::string reason;
  std::string idle_gpu{};  ///< If the machine has a GPU that "auto" cannot use, this says why.
};
/// Creates the configured backend. "auto" selects the GPU if there is a usable one, and otherwise the CPU.
[[nodiscard]] ChosenBackend choose_backend(const ComputeConfig& compute, ThreadPool& pool);

/// Throws if updates do not support the backend `name`, or if it names a GPU that cannot be used. Starts no backend.
void require_update_backend(const std::string& name, const std::string& where);

/// Runs all self-checks that a training run would, and returns the report of the first failure, or an empty string.
[[nodiscard]] std::string check_gpu(const ComputeConfig& compute, const MemoryShape& shape, const GpuKernelNeeds& uses);

/// These return the memory that training needs on the configured GPU, and the memory that is free on it.
[[nodiscard]] std::uint64_t gpu_training_bytes(const ComputeConfig& compute, const MemoryShape& shape);
[[nodiscard]] std::uint64_t gpu_free_bytes(const ComputeConfig& compute);

}  // namespace concerto
