// Backends by name, and what "auto" is here.
#include "setup/engine.hpp"

#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/compute/backends.hpp"

#include "model/losses.hpp"
#include "setup/memory.hpp"
#include "setup/self_check.hpp"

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
  return options;
}

/// The GPU, or null and in `obstacle` why not. A GPU that is there and refuses, such as one that another process keeps
/// to itself, is an obstacle too.
std::unique_ptr<Backend> try_cuda(const CudaOptions& options, std::string& obstacle) {
  try {
    obstacle = cuda_obstacle();
    if (obstacle.empty()) return make_cuda_backend(options);
  } catch (const Error& error) {
    obstacle = error.message();
  }
  return nullptr;
}

ChosenBackend choose_automatically(const ComputeConfig& compute, const CudaOptions& options, ThreadPool& pool) {
  std::string obstacle;
  if (auto cuda = try_cuda(options, obstacle)) return {std::move(cuda), "auto: found a GPU"};
  return {make_cpu(compute, pool), "no GPU: " + obstacle};
}

}  // namespace

ChosenBackend choose_backend(const ComputeConfig& compute, ThreadPool& pool) {
  const CudaOptions options = cuda_options(compute);  // a wrong word is an error whatever runs
  if (compute.backend == "auto") return choose_automatically(compute, options, pool);
  if (compute.backend == "cpu") return {make_cpu(compute, pool), ""};
  if (compute.backend == "reference") return {make_reference_backend(), ""};
  if (compute.backend == "cuda") return {make_cuda_backend(options), ""};
  throw Error(ErrorCode::kBadInput, "must be one of auto, reference, cpu, cuda",
              fmt::format(R"(compute.backend = "{}")", compute.backend));
}

std::string check_gpu(const ComputeConfig& compute, const MemoryShape& shape) {
  const std::string failure = check_gpu_ranking(cuda_options(compute));
  return failure.empty() ? check_gpu_solver(cuda_options(compute), shape) : failure;
}

Engine::Engine(ComputeConfig compute, const Log& log, unsigned local_ranks)
    : compute_(std::move(compute)),
      log_(log),
      pool_(compute_.threads > 0 ? compute_.threads : choose_threads(processors_, local_ranks).threads) {
  ChosenBackend chosen = choose_backend(compute_, pool_);
  backend_ = std::move(chosen.backend);
  const bool is_gpu = backend_->name() == "cuda";
  if (!is_gpu) why_not_gpu_ = chosen.reason;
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
  return backend_->name() != "cuda" ||
         device_shortage(cuda_device_bytes(shape, parse_gather(compute_.gather)) + more_bytes, cuda_available_bytes(),
                         "")
             .empty();
}

void Engine::settle_for(const MemoryShape& shape, const std::string& what, std::uint64_t more_bytes) {
  if (backend_->name() != "cuda") return;
  const std::string shortage = device_shortage(cuda_device_bytes(shape, parse_gather(compute_.gather)) + more_bytes,
                                               cuda_available_bytes(), what);
  if (shortage.empty()) {
    std::string objection = objection_to_gpu([&] { return check_gpu_solver(cuda_options(compute_), shape); });
    if (!objection.empty()) leave_gpu(std::move(objection));
    return;
  }
  if (compute_.backend != "auto") {
    throw Error(ErrorCode::kOutOfMemory, shortage + R"(; lower model.rank, or set compute.backend = "cpu")",
                "GPU memory");
  }
  leave_gpu(shortage);
}

Backend& Engine::fold_in_backend(const TableShape& items, const Objective& objective) {
  if (backend_->name() == "cpu" && gathers_bf16_on_cpu(compute_)) {
    if (!fold_in_backend_) fold_in_backend_ = make_cpu_backend(pool_);
    return *fold_in_backend_;
  }
  if (backend_->name() != "cuda") return *backend_;
  if (fold_in_backend_ && fold_in_backend_->name() != "cuda") return *fold_in_backend_;
  CudaOptions options = cuda_options(compute_);
  options.gather = Gather::kFp32;
  MemoryShape shape{.items = items.rows, .rank = items.rank, .biases = items.biases};
  shape.is_implicit = objective.is_implicit();
  shape.solver = items.rank <= kMaxCholeskyRank ? MemoryShape::Solver::kCholesky : MemoryShape::Solver::kCg;
  if (loss_of(objective).is_sampled) {  // A GPU would draw slightly different negatives, and so give other lists.
    return *(fold_in_backend_ = make_cpu_backend(pool_));
  }
  const std::string objection = objection_to_gpu([&] {
    const std::string failure = check_gpu_solver(options, shape);
    shape.values = false;  // Implicit feedback without values has kernels of its own.
    return failure.empty() && shape.is_implicit ? check_gpu_solver(options, shape) : failure;
  });
  if (!objection.empty()) {
    fold_in_backend_ = make_cpu_backend(pool_);
  } else if (!fold_in_backend_) {
    fold_in_backend_ = make_cuda_backend(options);
  }
  return *fold_in_backend_;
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
                R"(compute.backend = "cuda")");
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
