// The device through the CUDA runtime: stream, events, memory, copies, and whether there is one at all, with cuBLAS.
#include "runtime/runtime.hpp"

#include <cuda_runtime.h>
#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/gpu/device_counters.hpp"
#include "base/gpu/transfer_gate.hpp"
#include "base/system/shared_library.hpp"
#include "nvidia/checked.hpp"
#include "nvidia/cublas_library.hpp"

namespace concerto::cuda {

void check_cuda(int status, std::string_view what) {
  const auto code = static_cast<cudaError_t>(status);
  if (code == cudaSuccess) return;
  const bool is_memory = code == cudaErrorMemoryAllocation;
  throw Error(is_memory ? ErrorCode::kOutOfMemory : ErrorCode::kIo,
              fmt::format("CUDA error in {}: {} ({})", what, cudaGetErrorString(code), cudaGetErrorName(code)), "cuda");
}

void check_launch(int status, const char* name) {
  if (status != cudaSuccess) check_cuda(status, fmt::format("kernel {}", name));
}

namespace {

/// Selecting a GPU through the runtime creates a context on it, which takes hundreds of megabytes. Only the driver can
/// tell that a thread has no context, and return it to that state.
struct ContextCalls {
  SharedLibrary driver{"libcuda.so.1"};
  int (*get)(void**) = driver.find<int (*)(void**)>("cuCtxGetCurrent");
  int (*set)(void*) = driver.find<int (*)(void*)>("cuCtxSetCurrent");
};

const ContextCalls& context_calls() {
  static const ContextCalls calls;
  return calls;
}

}  // namespace

int DeviceScope::selected() noexcept {
  int device = 0;
  (void)cudaGetDevice(&device);
  return device;
}

DeviceScope::DeviceScope(int device) noexcept {
  const int before = selected();
  if (before == 0 && device == 0) return;
  void* context = nullptr;
  const bool has_none = context_calls().get != nullptr && context_calls().get(&context) == 0 && context == nullptr;
  if (before == device && !has_none) return;
  previous_ = has_none ? -1 : before;
  (void)cudaSetDevice(device);  // find_device() has checked that this works.
}

DeviceScope::~DeviceScope() {
  if (!previous_) return;
  *previous_ < 0 ? (void)context_calls().set(nullptr) : (void)cudaSetDevice(*previous_);
}

Availability find_device(int device) {
  Availability found;
  int count = 0;
  const cudaError_t status = cudaGetDeviceCount(&count);
  if (status == cudaErrorInsufficientDriver || status == cudaErrorNoDevice || (status == cudaSuccess && count == 0)) {
    int driver = 0;
    const bool has_driver = cudaDriverGetVersion(&driver) == cudaSuccess && driver > 0;
    found.is_present = has_driver && status == cudaErrorInsufficientDriver;
    found.reason = !has_driver ? "this machine has no NVIDIA driver"
                   : status == cudaErrorInsufficientDriver
                       ? fmt::format("the NVIDIA driver supports CUDA {}.{}, but this program needs {}.{}",
                                     driver / 1000, driver % 100 / 10, CUDART_VERSION / 1000, CUDART_VERSION % 100 / 10)
                       : "the NVIDIA driver found no GPU";
    (void)cudaGetLastError();
    return found;
  }
  found.is_present = status != cudaErrorStubLibrary;
  if (status != cudaSuccess) {
    found.reason = fmt::format("the NVIDIA driver reported an error: {}", cudaGetErrorString(status));
    return found;
  }
  if (device >= count) {
    found.reason =
        fmt::format("there is no GPU {}, because this process sees {} of them, numbered from 0", device, count);
    return found;
  }
  const DeviceScope scope(device);
  check_cuda(cudaSetDevice(device), "cudaSetDevice");
  cudaDeviceProp properties{};
  check_cuda(cudaGetDeviceProperties(&properties, device), "cudaGetDeviceProperties");
  found.facts = {properties.name,
                 properties.major,
                 properties.minor,
                 static_cast<unsigned>(properties.multiProcessorCount),
                 static_cast<std::size_t>(properties.l2CacheSize),
                 properties.sharedMemPerBlockOptin,
                 properties.totalGlobalMem,
                 0,
                 CUDART_VERSION};
  check_cuda(cudaDriverGetVersion(&found.facts.driver), "cudaDriverGetVersion");
  if (properties.major * 10 + properties.minor < 75) {
    found.reason = fmt::format("{} has compute capability {}.{}, but 7.5 or later is required", properties.name,
                               properties.major, properties.minor);
    return found;
  }
  found.reason = CublasLibrary::obstacle();
  found.usable = found.reason.empty();
  return found;
}

Stream::Stream() {
  cudaStream_t stream = nullptr;
  check_cuda(cudaStreamCreateWithFlags(&stream, cudaStreamNonBlocking), "cudaStreamCreateWithFlags");
  native_ = stream;
}
Stream::~Stream() {
  const DeviceScope scope(device_);
  if (native_ != nullptr) (void)cudaStreamDestroy(static_cast<cudaStream_t>(native_));
}
void Stream::wait() const {
  const DeviceScope scope(device_);
  add_device_count(DeviceCount::kSynchronizations);
  check_cuda(cudaStreamSynchronize(static_cast<cudaStream_t>(native_)), "cudaStreamSynchronize");
}

void Stream::wait_for(const Event& event) const {
  const DeviceScope scope(device_);
  check_cuda(cudaStreamWaitEvent(static_cast<cudaStream_t>(native_), static_cast<cudaEvent_t>(event.native()), 0),
             "cudaStreamWaitEvent");
}

Event::Event() {
  cudaEvent_t event = nullptr;
  check_cuda(cudaEventCreate(&event), "cudaEventCreate");
  native_ = event;
}
Event::~Event() {
  const DeviceScope scope(device_);
  if (native_ != nullptr) (void)cudaEventDestroy(static_cast<cudaEvent_t>(native_));
}
void Event::record(const Stream& stream) {
  const DeviceScope scope(device_);
  check_cuda(cudaEventRecord(static_cast<cudaEvent_t>(native_), static_cast<cudaStream_t>(stream.native())),
             "cudaEventRecord");
}
bool Event::is_reached() const {
  const DeviceScope scope(device_);
  const cudaError_t status = cudaEventQuery(static_cast<cudaEvent_t>(native_));
  if (status == cudaErrorNotReady) return false;
  check_cuda(status, "cudaEventQuery");
  return true;
}
void Event::wait() const {
  const DeviceScope scope(device_);
  add_device_count(DeviceCount::kSynchronizations);
  check_cuda(cudaEventSynchronize(static_cast<cudaEvent_t>(native_)), "cudaEventSynchronize");
}
void Event::settle() const noexcept {
  const DeviceScope scope(device_);
  (void)cudaEventSynchronize(static_cast<cudaEvent_t>(native_));
}
double Event::milliseconds_since(const Event& begin) const {
  const DeviceScope scope(device_);
  float milliseconds = 0.0F;
  wait();
  check_cuda(
      cudaEventElapsedTime(&milliseconds, static_cast<cudaEvent_t>(begin.native_), static_cast<cudaEvent_t>(native_)),
      "cudaEventElapsedTime");
  return milliseconds;
}

namespace {

void copy(const Stream& stream, void* to, const void* from, std::size_t bytes, cudaMemcpyKind kind) {
  if (bytes == 0) return;
  const DeviceScope scope(stream.device());
  check_cuda(cudaMemcpyAsync(to, from, bytes, kind, static_cast<cudaStream_t>(stream.native())), "cudaMemcpyAsync");
}

}  // namespace

void copy_from_pinned(const Stream& stream, void* device, const void* pinned, std::size_t bytes) {
  add_device_count(DeviceCount::kBytesToDevice, bytes);
  copy(stream, device, pinned, bytes, cudaMemcpyHostToDevice);
}
void copy_to_pinned(const Stream& stream, void* pinned, const void* device, std::size_t bytes) {
  add_device_count(DeviceCount::kBytesToHost, bytes);
  copy(stream, pinned, device, bytes, cudaMemcpyDeviceToHost);
}
void copy_on_device(const Stream& stream, void* to, const void* from, std::size_t bytes) {
  copy(stream, to, from, bytes, cudaMemcpyDeviceToDevice);
}
void fill_zero(const Stream& stream, void* device, std::size_t bytes) {
  if (bytes == 0) return;
  const DeviceScope scope(stream.device());
  check_cuda(cudaMemsetAsync(device, 0, bytes, static_cast<cudaStream_t>(stream.native())), "cudaMemsetAsync");
}

QuietDevice::QuietDevice() noexcept {
  transfer_gate().mutex.lock();
  if (void* const event = std::exchange(transfer_gate().last_transfer, nullptr)) {
    // This replaces a wait inside the driver, which DeviceCount does not count either.
    (void)cudaEventSynchronize(static_cast<cudaEvent_t>(event));  // The next wait for the stream reports an error.
  }
}
QuietDevice::~QuietDevice() {
  transfer_gate().mutex.unlock();
}

void* raw_allocate(std::size_t bytes) noexcept {
  void* pointer = nullptr;
  if (cudaMalloc(&pointer, bytes) == cudaSuccess) return pointer;
  (void)cudaGetLastError();
  return nullptr;
}
void raw_free(void* pointer) noexcept {
  (void)cudaFree(pointer);
}
void* raw_allocate_pinned(std::size_t bytes) noexcept {
  void* pointer = nullptr;
  if (cudaHostAlloc(&pointer, bytes, cudaHostAllocDefault) == cudaSuccess) return pointer;
  (void)cudaGetLastError();
  return nullptr;
}
void raw_free_pinned(void* pointer) noexcept {
  (void)cudaFreeHost(pointer);
}
std::uint64_t free_memory() {
  std::size_t free = 0;
  std::size_t total = 0;
  check_cuda(cudaMemGetInfo(&free, &total), "cudaMemGetInfo");
  return free;
}
bool keeps_freed_memory() noexcept {
  return true;
}

}  // namespace concerto::cuda
