// The machine part of a command: threads and the backend that the configuration asks for. The only place that names
// concrete backends.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"

#include "base/system/processors.hpp"
#include "base/thread_pool.hpp"
#include "compute/backend.hpp"
#include "machine/self_check.hpp"

namespace concerto {

/// A CPU rounds only on request.
[[nodiscard]] inline bool gathers_bf16_on_cpu(const ComputeConfig& compute) {
  return compute.gather == "bf16";
}

class Engine {
 public:
  /// Starts the threads and says in one log line what runs, and, with "auto", why the GPU does or does not. A backend
  /// that was asked for by its name and cannot run is Error{kUnsupported} with the reason; nothing else runs instead.
  /// A GPU must first pass the self-check of its ranking kernels (self_check.hpp). If it fails, "auto" warns and uses
  /// the CPU, and "cuda" is Error{kIo} with the check's report.
  /// Unless `compute` names a number, the threads are those of one of `local_ranks` on this machine (choose_threads);
  /// where there is a quota, or they are fewer than the machine's processors, a second line says why.
  Engine(ComputeConfig compute, const Log& log, unsigned local_ranks = 1);
  [[nodiscard]] ThreadPool& pool() noexcept { return pool_; }
  [[nodiscard]] Backend& backend() noexcept { return *backend_; }
  /// Why "auto" uses the CPU; empty if it does not, or if the backend was named.
  [[nodiscard]] const std::string& why_not_gpu() const noexcept { return why_not_gpu_; }
  /// Returns the backend for fold-in with this model. It reads the item factors in fp32, so that the lists of new
  /// users are the same everywhere. The solver of a GPU is self-checked first. `backend()` stays as it is.
  [[nodiscard]] Backend& fold_in_backend(const TableShape& items, const Objective& objective);
  /// The same for recency and updates, which solve `rows`: the GPU if it has room and passes the self-check, also for
  /// the softmax loss. `what` names the work in a warning.
  [[nodiscard]] std::shared_ptr<Backend> solving_backend(MemoryShape rows, const Objective& objective,
                                                         const std::string& what);

  /// False if a GPU runs and this training does not fit in its free memory with `more_bytes` beside it.
  [[nodiscard]] bool has_room_for(const MemoryShape& shape, std::uint64_t more_bytes) const;
  /// Where a GPU runs and this training does not fit in what it has free: Error{kOutOfMemory} saying by how much, or,
  /// with "auto", the cpu from here on, with a warning. `what` opens the sentence: "training 3 users ...". To be
  /// called before anything is kept in the backend. A training that fits is then self-checked, as in the constructor.
  void settle_for(const MemoryShape& shape, const std::string& what, std::uint64_t more_bytes = 0,
                  const GpuKernelNeeds& uses = {});

  /// Does the same before a model is evaluated or used for lists. `users` are in the backend at the same time.
  void settle_for_model(const TableShape& items, RowIndex users = kUsersOfLists);

 private:
  /// Runs a self-check, and returns why the GPU must not be used, or nothing. Warns or throws if the check fails.
  [[nodiscard]] std::string objection_to_gpu(const std::function<std::string()>& check) const;
  /// Says by how much the GPU is too small, or nothing. Memory that the backend only keeps for reuse counts as free.
  [[nodiscard]] std::string gpu_shortage(std::uint64_t bytes, const std::string& what) const;
  [[nodiscard]] const std::shared_ptr<Backend>& exact_cpu();
  void leave_gpu(std::string why);
  /// Under "auto", warns and returns true if the GPU does not have so many bytes free.
  [[nodiscard]] bool lacks_room(std::uint64_t bytes, const std::string& what) const;

  static constexpr RowIndex kUsersOfLists = 65'536;

  ComputeConfig compute_;
  const Log& log_;
  Processors processors_ = processors_of_this_process();
  ThreadPool pool_;
  std::shared_ptr<Backend> backend_;
  std::shared_ptr<Backend> exact_cpu_;
  std::uint64_t measured_values_ = 0;  ///< The most factors for which solving_backend() has checked the memory.
  bool has_left_fold_in_ = false;      ///< The GPU had too little memory for it, or failed its self-check.
  std::string why_not_gpu_;
};

/// A backend, and in a few words why "auto" is this one: "no GPU: this machine has no NVIDIA driver"; else empty.
struct ChosenBackend {
  std::unique_ptr<Backend> backend;
  std::string reason;
  std::string idle_gpu{};  ///< If the machine has a GPU that "auto" cannot use, this says why.
};
/// The backend that is asked for: "auto" is the GPU where there is one that can run, else the cpu.
[[nodiscard]] ChosenBackend choose_backend(const ComputeConfig& compute, ThreadPool& pool);

/// Rejects a backend that an update cannot have, and a named GPU that cannot be used. It starts no backend.
void require_update_backend(const std::string& name, const std::string& where);

/// Runs all self-checks that a training run would, and returns the report of the first that fails, or nothing.
[[nodiscard]] std::string check_gpu(const ComputeConfig& compute, const MemoryShape& shape, const GpuKernelNeeds& uses);

/// What training takes of the configured GPU, and what that has free.
[[nodiscard]] std::uint64_t gpu_training_bytes(const ComputeConfig& compute, const MemoryShape& shape);
[[nodiscard]] std::uint64_t gpu_free_bytes(const ComputeConfig& compute);

}  // namespace concerto
