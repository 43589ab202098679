// The overloads in compute/backends.hpp that query GPU 0. This file is built both with and without CUDA.
#include "compute/backends.hpp"

namespace concerto {

std::string cuda_obstacle() {
  return cuda_obstacle(0);
}

std::uint64_t cuda_device_bytes(const MemoryShape& shape, Gather gather) {
  return cuda_device_bytes(shape, gather, 0);
}

std::uint64_t cuda_available_bytes() {
  return cuda_available_bytes(0);
}

}  // namespace concerto
