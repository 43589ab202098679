// Arrays in the memory in which a backend computes: device memory on a GPU, and host memory otherwise. Unless a name
// says "host", every span in this file is in that memory. On a GPU, the functions only queue their work.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "base/thread_pool.hpp"
#include "compute/device.hpp"

namespace concerto {

class BackendFloats {
 public:
  /// `what` names the array in the error if a GPU runs out of memory.
  BackendFloats(Backend& backend, const char* what) : device_(device_of(backend)), what_(what) {}

  /// Changes the size, and returns the array. Its contents are lost if it has never been so large.
  std::span<float> resize(std::size_t size);
  /// Returns `host` in the backend's memory. A GPU gets a copy in this array.
  [[nodiscard]] std::span<const float> view_of_host(std::span<const float> host);
  [[nodiscard]] std::span<float> floats() const noexcept { return floats_; }

 private:
  Device* device_;
  const char* what_;
  std::vector<float> on_host_;
  std::unique_ptr<DeviceMemory> on_device_;
  std::span<float> floats_;
};

/// A list of row numbers that kernels can read.
class RowList {
 public:
  RowList() = default;
  RowList(Backend& backend, std::vector<RowIndex> listed);

  [[nodiscard]] std::span<const RowIndex> rows() const noexcept { return rows_; }
  [[nodiscard]] std::span<const RowIndex> host_rows() const noexcept { return on_host_; }
  [[nodiscard]] std::size_t size() const noexcept { return rows_.size(); }

 private:
  std::vector<RowIndex> on_host_;
  std::unique_ptr<DeviceMemory> on_device_;
  std::span<const RowIndex> rows_;
};

/// Calls `visit` for each number below `count`, on the threads of the backend if there is enough work.
template <class Visit>
void for_each_index(Backend& backend, std::size_t count, const Visit& visit) {
  constexpr std::size_t kIndicesOfTask = 256;
  const auto visit_range = [&](std::size_t begin, std::size_t end, unsigned /*thread*/) {
    for (std::size_t k = begin; k < end; ++k) visit(static_cast<RowIndex>(k));
  };
  ThreadPool* const pool = backend.host_threads();
  if (pool == nullptr || count <= kIndicesOfTask) return visit_range(0, count, 0);
  pool->parallel_for(count, kIndicesOfTask, visit_range);
}

/// Waits for a GPU.
[[nodiscard]] std::vector<float> copy_to_host(Backend& backend, std::span<const float> from);
void copy_from_host(Backend& backend, std::span<const float> host, std::span<float> to);
/// Sets `total` to the sum of the arrays that lie back to back in `parts`, added in their order. It copies a single
/// part, and gives zeros for none.
void add_in_order(Backend& backend, std::span<const float> parts, std::span<float> total);
/// See `Device::pick_listed` and `Device::add_to_listed`.
void pick_listed(Backend& backend, const float* from, std::span<const RowIndex> rows, std::size_t width, float* to);
void add_to_listed(Backend& backend, const float* from, std::span<const RowIndex> rows, std::size_t width, float* to);

}  // namespace concerto
