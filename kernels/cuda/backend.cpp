// The cuda backend: whether it can run here, how it is made, what it says of itself.
#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "core/cuda_backend.hpp"

namespace concerto {

bool cuda_is_present() {
  return cuda::find_device().is_present;
}

std::string cuda_obstacle(int device) {
  const cuda::Availability found = cuda::find_device(device);
  return found.usable ? "" : found.reason;
}

std::unique_ptr<Backend> make_cuda_backend(const CudaOptions& options) {
  cuda::Availability found = cuda::find_device(options.device);
  if (!found.usable) {
    throw Error(
        ErrorCode::kUnsupported, found.reason + R"(; use "auto" or "cpu")",
        fmt::format(R"(compute.backend = "cuda{}")", options.device > 0 ? fmt::format(":{}", options.device) : ""));
  }
  const cuda::DeviceScope scope(options.device);
  return std::make_unique<cuda::CudaBackend>(options, std::move(found.facts));
}

std::uint64_t cuda_available_bytes(int device) {
  if (!cuda::find_device(device).usable) return 0;
  const cuda::DeviceScope scope(device);
  return cuda::free_memory();
}

namespace cuda {
namespace {

bool has_bf16_products(const DeviceFacts& facts) {
  return facts.major >= 8;
}

}  // namespace

CudaBackend::CudaBackend(const CudaOptions& options, DeviceFacts facts)
    : options_(options), facts_(std::move(facts)), dense_(stream_) {
  if (!has_bf16_products(facts_)) options_.gather = Gather::kFp32;
  pool_.set_limit(options.memory_limit_bytes);
}

void CudaBackend::release_spare_memory() {
  for (Scratch<float>* one : {&partials_, &systems_, &batches_, &scores_, &slice_products_, &slice_changes_, &moves_})
    *one = {};
  rounded_ = {};
  arrived_ = {};
  softmax_ = {};
  pool_.give_back_kept();
}

std::string CudaBackend::description() const {
  const auto version = [](int number) { return fmt::format("{}.{}", number / 1000, number % 1000 / 10); };
  return fmt::format(
      "cuda{}: {}, compute capability {}.{}, driver for CUDA {}, runtime {}, {} multiprocessors, {:.0f} GiB, {} "
      "gathers{}{}",
      options_.device > 0 ? fmt::format(":{}", options_.device) : "", facts_.name, facts_.major, facts_.minor,
      version(facts_.driver), version(facts_.runtime), facts_.multiprocessors,
      static_cast<double>(facts_.memory_bytes) / (1 << 30), options_.gather == Gather::kBf16 ? "bf16" : "fp32",
      has_bf16_products(facts_) ? "" : " (the GPU has no bf16 tensor cores)",
      options_.deterministic ? ", deterministic" : "");
}

}  // namespace cuda
}  // namespace concerto
