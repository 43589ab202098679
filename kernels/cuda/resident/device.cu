// Implements the memory, event and summation operations of `Device` (compute/device.hpp) for the CUDA backend.
#include <numeric>

#include "core/cuda_backend.hpp"
#include "core/shadow.hpp"
#include "device/launch.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kAddBlock = 256;

class PooledFloats final : public DeviceMemory {
 public:
  PooledFloats(MemoryPool& pool, std::size_t size, const char* what) : array_(pool, size, what) {}
  [[nodiscard]] std::span<float> floats() noexcept override { return {array_.data(), array_.size()}; }

 private:
  DeviceArray<float> array_;
};

struct StreamEvent final : DeviceEvent {
  [[nodiscard]] void* native() const noexcept override { return event.native(); }
  Event event;
};

__global__ void subtract_values(float* values, const float* others, std::uint64_t size) {
  const std::uint64_t at = std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x;
  if (at < size) values[at] -= others[at];
}

__global__ void add_parts(const float* parts, std::uint64_t stride, std::uint64_t count, std::uint64_t size, bool adds,
                          float* total) {
  const std::uint64_t at = std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x;
  if (at >= size) return;
  if (count == 1 && !adds) {  // A sum would change the bits of -0, and of encoded rows that look like NaN.
    total[at] = parts[at];
    return;
  }
  double sum = adds ? total[at] : 0.0;
  for (std::uint64_t part = 0; part < count; ++part) sum += parts[part * stride + at];
  total[at] = static_cast<float>(sum);
}

}  // namespace

std::unique_ptr<DeviceMemory> CudaBackend::allocate(std::size_t floats, const char* what) {
  return std::make_unique<PooledFloats>(pool_, floats, what);
}

std::unique_ptr<DeviceEvent> CudaBackend::make_event() {
  const DeviceScope scope(stream_.device());
  return std::make_unique<StreamEvent>();
}

void CudaBackend::record(DeviceEvent& event) {
  dynamic_cast<StreamEvent&>(event).event.record(stream_);
}

void CudaBackend::follow(const DeviceEvent& event) {
  stream_.wait_for(dynamic_cast<const StreamEvent&>(event).event);
}

void CudaBackend::upload(std::span<const float> host, float* to) {
  uploads_.copy(stream_, to, host.data(), host.size_bytes());
}

void CudaBackend::begin_download(const float* from, std::span<float> host) {
  downloads_.begin(stream_, host.data(), from, host.size_bytes());
}

void CudaBackend::download_beside_work(const DeviceEvent& ready, const float* from, std::span<float> host) {
  downloads_.begin(dynamic_cast<const StreamEvent&>(ready).event, host.data(), from, host.size_bytes());
  downloads_.finish();
}

void CudaBackend::begin_read_biases(const Buffer& buffer, RowRange rows, std::span<float> host) {
  const auto& table = buffer_as<TableBuffer>(&buffer);
  CONCERTO_CHECK(rows.end <= table.biases.size() && host.size() == rows.size(), "biases outside the table");
  begin_download(table.biases.data() + rows.begin, host);
}

void CudaBackend::add_in_order(const float* parts, std::size_t stride, std::size_t count, std::span<float> total,
                               bool adds) {
  if (total.empty()) return;
  launch(stream_, "add_parts", add_parts, {.grid_x = blocks_for(total.size(), kAddBlock), .block = kAddBlock}, parts,
         stride, count, total.size(), adds, total.data());
}

void CudaBackend::subtract(std::span<float> values, const float* others) {
  if (values.empty()) return;
  launch(stream_, "subtract_values", subtract_values,
         {.grid_x = blocks_for(values.size(), kAddBlock), .block = kAddBlock}, values.data(), others, values.size());
}

std::unique_ptr<Buffer> CudaBackend::load_counts(std::span<const EntryIndex> counts, RowIndex columns) {
  auto buffer = std::make_unique<RatingsBuffer>();
  buffer->rows = static_cast<RowIndex>(counts.size());
  buffer->column_count = columns;
  buffer->host_offsets.resize(counts.size() + 1);
  std::partial_sum(counts.begin(), counts.end(), buffer->host_offsets.begin() + 1);
  buffer->offsets = DeviceArray<EntryIndex>(pool_, stream_, buffer->host_offsets, "row offsets");
  return buffer;
}

void CudaBackend::abandon() noexcept {
  results_.discard();
  downloads_.forget();
}

}  // namespace concerto::cuda
