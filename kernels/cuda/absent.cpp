// The cuda backend of a program that was built without CUDA: it says so.
#include <cstdlib>
#include <filesystem>

#include "concerto/base/error.hpp"

#include "compute/backends.hpp"

namespace concerto {

bool cuda_is_present() {
  const char* const visible = std::getenv("CUDA_VISIBLE_DEVICES");
  std::error_code ignored;
  return (visible == nullptr || (*visible != '\0' && *visible != '-')) &&
         std::filesystem::exists("/dev/nvidiactl", ignored);
}

std::string cuda_obstacle(int) {
  return "this program was built without CUDA";
}

std::unique_ptr<Backend> make_cuda_backend(const CudaOptions&) {
  throw Error(ErrorCode::kUnsupported, cuda_obstacle() + R"(; use "auto", "cpu" or "reference")",
              R"(compute.backend = "cuda")");
}

std::uint64_t cuda_ranking_bytes(const MemoryShape&, Gather) {
  return 0;
}
std::uint64_t cuda_device_bytes(const MemoryShape&, Gather, int) {
  return 0;
}
std::uint64_t cuda_host_bytes(const MemoryShape&) {
  return 0;
}
std::uint64_t cuda_available_bytes(int) {
  return 0;
}

}  // namespace concerto
