// Backends by name, and what "auto" is here.
#include "machine/engine.hpp"

#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "compute/backends.hpp"
#include "compute/device.hpp"
#include "config/parsing/gpu_name.hpp"
#include "machine/memory.hpp"
#include "machine/self_check.hpp"
#include "model/losses.hpp"

namespace concerto {
namespace {

/// For a GPU.
Gather parse_gather(const std::string& name) {
  if (name == "auto" || name == "bf16") return Gather::kBf16;
  if (name == "fp32") return Gather::kFp32;
  throw Error(ErrorCode::kBadInput, "must be auto, bf16 or fp32", fmt::format(R"(compute.gather = "{}")", name));
}

std::unique_ptr<Backend> make_cpu(const ComputeConfig& compute, ThreadPool& pool) {
  return make_cpu_backend(pool, gathers_bf16_on_cpu(compute) ? Gather::kBf16 : Gather::kFp32);
}

/// compute.memory_limit_bytes is of host memory; the GPU's is bounded by what it has.
CudaOptions cuda_options(const ComputeConfig& compute) {
  CudaOptions options;
  options.gather = parse_gather(compute.gather);
  options.deterministic = compute.deterministic;
  options.device = parse_gpu_index(compute.backend).value_or(0);
  return options;
}

/// A GPU that refuses, such as one that another process keeps to itself, is an obstacle too.
ChosenBackend choose_automatically(const ComputeConfig& compute, const CudaOptions& options, ThreadPool& pool) {
  try {
    const std::string obstacle = cuda_obstacle();
    if (obstacle.empty()) return {make_cuda_backend(options), "auto: found a GPU"};
    return {make_cpu(compute, pool), "no GPU: " + obstacle, cuda_is_present() ? obstacle : ""};
  } catch (const Error& error) {
    return {make_cpu(compute, pool), "no GPU: " + error.message(), error.message()};
  }
}

}  // namespace

ChosenBackend choose_backend(const ComputeConfig& compute, ThreadPool& pool) {
  const CudaOptions options = cuda_options(compute);  // a wrong word is an error whatever runs
  if (compute.backend == "auto") return choose_automatically(compute, options, pool);
  if (compute.backend == "cpu") return {make_cpu(compute, pool), ""};
  if (compute.backend == "reference") return {make_reference_backend(), ""};
  if (parse_gpu_index(compute.backend)) return {make_cuda_backend(options), ""};
  throw Error(ErrorCode::kBadInput, "must be one of auto, reference, cpu, cuda",
              fmt::format(R"(compute.backend = "{}")", compute.backend));
}

void require_update_backend(const std::string& name, const std::string& where) {
  const std::optional<int> gpu = parse_gpu_index(name);
  if (!gpu && name != "auto" && name != "cpu")
    throw Error(ErrorCode::kBadInput, fmt::format(R"(must be auto, cpu, cuda or cuda:N, not "{:.100}")", name), where);
  if (const std::string obstacle = gpu ? cuda_obstacle(*gpu) : ""; !obstacle.empty())
    throw Error(ErrorCode::kUnsupported, obstacle + R"(; use "auto" or "cpu")", where);
}

std::string check_gpu(const ComputeConfig& compute, const MemoryShape& shape, const GpuKernelNeeds& uses) {
  const std::string failure = check_gpu_ranking(cuda_options(compute));
  return failure.empty() ? check_gpu_training(cuda_options(compute), shape, uses) : failure;
}

std::uint64_t gpu_training_bytes(const ComputeConfig& compute, const MemoryShape& shape) {
  const CudaOptions options = cuda_options(compute);
  return cuda_device_bytes(shape, options.gather, options.device);
}

std::uint64_t gpu_free_bytes(const ComputeConfig& compute) {
  return cuda_available_bytes(cuda_options(compute).device);
}

Engine::Engine(ComputeConfig compute, const Log& log, unsigned local_ranks)
    : compute_(std::move(compute)),
      log_(log),
      pool_(compute_.threads > 0 ? compute_.threads : choose_threads(processors_, local_ranks).threads) {
  ChosenBackend chosen = choose_backend(compute_, pool_);
  backend_ = std::move(chosen.backend);
  const bool is_gpu = backend_->name() == "cuda";
  if (!is_gpu) why_not_gpu_ = chosen.reason;
  if (!chosen.idle_gpu.empty()) log_.warn("this machine has a GPU, but the CPU is used instead: " + chosen.idle_gpu);
  std::string objection = is_gpu ? objection_to_gpu([&] { return check_gpu_ranking(cuda_options(compute_)); }) : "";
  if (objection.empty()) {
    const std::string why = chosen.reason.empty() ? "" : fmt::format(" ({})", chosen.reason);
    log_.info("running on " + backend_->description() + why);
  } else {
    leave_gpu(std::move(objection));
  }
  if (compute_.threads == 0 && (processors_.quota || pool_.size() < processors_.present)) {
    log_.info(describe(choose_threads(processors_, local_ranks)));
  }
}

bool Engine::has_room_for(const MemoryShape& shape, std::uint64_t more_bytes) const {
  return backend_->name() != "cuda" || gpu_shortage(gpu_training_bytes(compute_, shape) + more_bytes, "").empty();
}

void Engine::settle_for(const MemoryShape& shape, const std::string& what, std::uint64_t more_bytes,
                        const GpuKernelNeeds& uses) {
  if (backend_->name() != "cuda") return;
  const std::string shortage = gpu_shortage(gpu_training_bytes(compute_, shape) + more_bytes, what);
  if (shortage.empty()) {
    std::string objection = objection_to_gpu([&] { return check_gpu_training(cuda_options(compute_), shape, uses); });
    if (!objection.empty()) leave_gpu(std::move(objection));
    return;
  }
  const char* const remedy = "lower model.rank, use more GPUs (`concerto doctor` says how many)";
  if (compute_.backend != "auto") {
    throw Error(ErrorCode::kOutOfMemory, fmt::format(R"({}; {}, or set compute.backend = "cpu")", shortage, remedy),
                "GPU memory");
  }
  log_.warn(fmt::format(R"(using the CPU, because the GPU has too little memory; {}, or set compute.backend = "cpu")",
                        remedy));
  leave_gpu(shortage);
}

bool Engine::lacks_room(std::uint64_t bytes, const std::string& what) const {
  const std::string shortage = gpu_shortage(bytes, what);
  // A GPU that was named is tried, because the prediction is an upper bound.
  if (compute_.backend != "auto") return false;
  if (!shortage.empty()) log_.warn(shortage + "; using the CPU instead");
  return !shortage.empty();
}

void Engine::settle_for_model(const TableShape& items, RowIndex users) {
  if (backend_->name() != "cuda" || backend_->peak_device_bytes() > 0) return;  // Training has made room already.
  const MemoryShape shape{users,      items.rows, EntryIndex{users} * std::min<RowIndex>(items.rows, 1000),
                          items.rank, true,       items.biases};
  const CudaOptions options = cuda_options(compute_);
  std::string objection = lacks_room(cuda_ranking_bytes(shape, options.gather), "this model")
                              ? "it has too little memory"
                              : objection_to_gpu([&] { return check_gpu_evaluation(options, shape); });
  if (!objection.empty()) leave_gpu(std::move(objection));
}

Backend& Engine::fold_in_backend(const TableShape& items, const Objective& objective) {
  // A GPU would draw slightly different negatives, and so give other lists.
  if (loss_of(objective).is_sampled && backend_->name() == "cuda") return *exact_cpu();
  return *solving_backend({.items = items.rows, .rank = items.rank}, objective, "fold-in");
}

std::shared_ptr<Backend> Engine::solving_backend(MemoryShape rows, const Objective& objective,
                                                 const std::string& what) {
  using Solver = MemoryShape::Solver;
  if (has_left_fold_in_) return exact_cpu();
  if (backend_->name() != "cuda")
    return backend_->name() == "cpu" && gathers_bf16_on_cpu(compute_) ? exact_cpu() : backend_;
  rows.biases = objective.biases;
  rows.is_implicit = objective.needs_gram();
  rows.solver = loss_of(objective).is_sampled   ? Solver::kSoftmax
                : rows.rank <= kMaxCholeskyRank ? Solver::kCholesky
                                                : Solver::kCg;
  const bool is_update = rows.users > 0;
  rows.sums_systems = is_update;
  // A batch of users comes on top, and the lists that follow need the items once more.
  constexpr std::uint64_t kBatchBytes = std::uint64_t{32} << 20U;
  const std::uint64_t values = (std::uint64_t{rows.users} + rows.items) * rows.rank;
  if (values > std::exchange(measured_values_, std::max(values, measured_values_))) {
    const std::uint64_t of_lists = cuda_ranking_bytes({.items = rows.items, .rank = rows.rank}, Gather::kBf16);
    has_left_fold_in_ = lacks_room(gpu_training_bytes(compute_, rows) + kBatchBytes + of_lists, what);
  }
  if (has_left_fold_in_) return exact_cpu();
  CudaOptions options = cuda_options(compute_);
  options.gather = Gather::kFp32;
  rows.sums_systems = true;  // Absent rows and non-negative factors need them.
  std::vector<Solver> solvers{rows.solver};
  if (is_update && rows.solver == Solver::kCholesky) solvers.push_back(Solver::kCg);
  const std::string objection = objection_to_gpu([&] {
    for (const Solver solver : solvers) {
      for (const bool has_values : {true, !objective.is_implicit()}) {  // Rows without values have their own kernels.
        rows.solver = solver;
        rows.values = has_values;
        std::string failure = check_gpu_solver(options, rows, {.has_features = true, .is_job = is_update});
        if (!failure.empty()) return failure;
      }
    }
    return std::string();
  });
  has_left_fold_in_ = !objection.empty();
  return has_left_fold_in_ ? exact_cpu() : backend_;
}

const std::shared_ptr<Backend>& Engine::exact_cpu() {
  if (!exact_cpu_) exact_cpu_ = make_cpu_backend(pool_);
  return exact_cpu_;
}

std::string Engine::gpu_shortage(std::uint64_t bytes, const std::string& what) const {
  if (device_shortage(bytes, gpu_free_bytes(compute_), what).empty()) return "";
  device_of(*backend_)->release_spare_memory();
  return device_shortage(bytes, gpu_free_bytes(compute_), what);
}

std::string Engine::objection_to_gpu(const std::function<std::string()>& check) const {
  const bool may_use_cpu = compute_.backend == "auto";
  std::string failure;
  try {
    failure = check();
  } catch (const Error& error) {
    if (!may_use_cpu) throw;
    log_.warn(fmt::format("the GPU self-check could not run: {}; using the CPU instead", error.message()));
    return "its self-check could not run: " + error.message();
  }
  if (failure.empty()) return "";
  if (!may_use_cpu) {
    throw Error(ErrorCode::kIo, failure + R"(; please report this as a bug, and set compute.backend = "cpu" for now)",
                fmt::format(R"(compute.backend = "{}")", compute_.backend));
  }
  log_.warn(failure + "; using the CPU instead; please report this as a bug");
  return "it failed its self-check";
}

void Engine::leave_gpu(std::string why) {
  backend_ = make_cpu(compute_, pool_);
  why_not_gpu_ = "not on the GPU: " + std::move(why);
  log_.info(fmt::format("running on {} ({})", backend_->description(), why_not_gpu_));
}

}  // namespace concerto
