// A libcudart with the functions that the communicator of devices loads, over the simulated GPU. Which of a machine's
// devices it has is said as to the real one, by CUDA_VISIBLE_DEVICES; where that is not set it has the first.
#include <cstdio>
#include <cstdlib>

#include "base/check.hpp"
#include "support/fake_nccl/simulated_gpu.hpp"

namespace concerto {
namespace {

using Status = int;
constexpr Status kSuccess = 0;
constexpr Status kInvalidValue = 1;
constexpr Status kOutOfMemory = 2;
constexpr Status kInvalidDevice = 101;
constexpr Status kNotReady = 600;
constexpr int kHighestPriority = -5;

FakeStream& stream_of(void* stream) {
  return *static_cast<FakeStream*>(stream);
}

FakeEvent& event_of(void* event) {
  return *static_cast<FakeEvent*>(event);
}

}  // namespace

// NOLINTBEGIN(readability-identifier-naming): these are the names of CUDA
extern "C" {

Status cudaSetDevice(int number) {
  return number == 0 ? kSuccess : kInvalidDevice;
}
Status cudaDeviceGetPCIBusId(char* name, int length, int) {
  const char* visible = std::getenv("CUDA_VISIBLE_DEVICES");
  (void)std::snprintf(name, static_cast<std::size_t>(length), "0000:%02d:00.0",
                      visible == nullptr ? 0 : std::atoi(visible));
  return kSuccess;
}
Status cudaDeviceGetStreamPriorityRange(int* lowest, int* highest) {
  *lowest = 0;
  *highest = kHighestPriority;
  return kSuccess;
}
Status cudaStreamCreateWithPriority(void** stream, unsigned, int priority) {
  simulated_gpu::count(priority == kHighestPriority ? "urgent_streams" : "ordinary_streams");
  *stream = simulated_gpu::open_stream(FakeStream::Pace::kEager);
  return kSuccess;
}
Status cudaStreamDestroy(void* stream) {
  simulated_gpu::close_stream(&stream_of(stream));
  return kSuccess;
}
Status cudaStreamWaitEvent(void* stream, void* event, unsigned) {
  simulated_gpu::wait_in_stream(stream_of(stream), event_of(event), __builtin_return_address(0));
  return kSuccess;
}
Status cudaEventCreateWithFlags(void** event, unsigned) {
  *event = new FakeEvent;
  return kSuccess;
}
Status cudaEventRecord(void* event, void* stream) {
  event_of(event).record(static_cast<FakeStream*>(stream));
  return kSuccess;
}
Status cudaEventQuery(void* event) {
  return event_of(event).mark().is_reached() ? kSuccess : kNotReady;
}
Status cudaEventDestroy(void* event) {
  delete &event_of(event);
  return kSuccess;
}
Status cudaMalloc(void** memory, std::size_t bytes) {
  *memory = simulated_gpu::allocate(bytes);
  return *memory != nullptr ? kSuccess : kOutOfMemory;
}
Status cudaFree(void* memory) {
  simulated_gpu::release(memory);
  return kSuccess;
}
Status cudaHostAlloc(void** memory, std::size_t bytes, unsigned) {
  *memory = simulated_gpu::allocate_pinned(bytes);
  return *memory != nullptr ? kSuccess : kOutOfMemory;
}
Status cudaFreeHost(void* memory) {
  simulated_gpu::release_pinned(memory);
  return kSuccess;
}
Status cudaMemcpyAsync(void* to, const void* from, std::size_t bytes, int direction, void* stream) {
  constexpr int kAnyDirection = 4;
  if (direction != kAnyDirection) return kInvalidValue;
  for (const void* end : {static_cast<const void*>(to), from}) {
    CONCERTO_CHECK(simulated_gpu::is_on_device(end, bytes) || simulated_gpu::is_pinned(end, bytes),
                   "a copy of memory that is neither pinned nor the device's");
  }
  simulated_gpu::copy(stream_of(stream), to, from, bytes);
  return kSuccess;
}
const char* cudaGetErrorString(Status status) {
  if (status == kOutOfMemory) return "out of memory";
  return status == kInvalidDevice ? "invalid device ordinal" : "invalid argument";
}

}  // extern "C"
// NOLINTEND(readability-identifier-naming)

}  // namespace concerto
