// The device of kernels/cuda/runtime/runtime.hpp on the simulated GPU.
#include "runtime/runtime.hpp"

#include <chrono>
#include <cstring>
#include <utility>

#include "base/check.hpp"
#include "base/gpu/device_counters.hpp"
#include "base/gpu/transfer_gate.hpp"
#include "streams.hpp"
#include "support/fake_nccl/simulated_gpu.hpp"
#include "traits.hpp"

namespace concerto::simt {
namespace {

FakeStream& stream_of(const cuda::Stream& stream) {
  return *static_cast<FakeStream*>(stream.native());
}

FakeEvent& event_of(const cuda::Event& event) {
  return *static_cast<FakeEvent*>(event.native());
}

}  // namespace

void set_late_streams(bool are_late) noexcept {
  simulated_gpu::set_late(are_late);
}

void put_kernel(const cuda::Stream& stream, const void* entry, const char* name, std::function<void()> kernel) {
  add_device_count(DeviceCount::kKernelLaunches);
  simulated_gpu::count("kernel_launches");
  simulated_gpu::note_launch(stream_of(stream), entry, name);
  put_work(stream, std::move(kernel));
}

void put_work(const cuda::Stream& stream, std::function<void()> work) {
  simulated_gpu::put_kernel(stream_of(stream), std::move(work));
}

void run_now(const cuda::Stream& stream, std::function<void()> work) {
  put_work(stream, std::move(work));
  stream_of(stream).end().await();
}

}  // namespace concerto::simt

namespace concerto::cuda {

using simt::event_of;
using simt::stream_of;

namespace {
thread_local int selected_device = 0;  // NOLINT(cppcoreguidelines-avoid-non-const-global-variables): as in CUDA
}  // namespace

int DeviceScope::selected() noexcept {
  return selected_device;
}
DeviceScope::DeviceScope(int device) noexcept : previous_(std::exchange(selected_device, device)) {}
DeviceScope::~DeviceScope() {
  selected_device = previous_.value_or(0);
}

/// There are two GPUs, which share their memory and their counts.
Availability find_device(int device) {
  Availability found;
  found.is_present = true;
  if (device > 1) {
    found.reason = "there is no GPU " + std::to_string(device);
    return found;
  }

  found.usable = true;
  found.facts = {"host machine",
                 9,
                 0,
                 4,
                 std::size_t{1} << 20,
                 simt::traits().shared_bytes_per_block,
                 simulated_gpu::total_bytes(),
                 0,
                 0};
  found.facts.major = simt::traits().major;
  found.facts.minor = simt::traits().minor;
  return found;
}

Stream::Stream() : native_(simulated_gpu::open_stream(FakeStream::Pace::kAtOnce)) {}
Stream::~Stream() {
  if (native_ != nullptr) simulated_gpu::close_stream(&stream_of(*this));
}
void Stream::wait() const {
  add_device_count(DeviceCount::kSynchronizations);
  simulated_gpu::wait_on_host(stream_of(*this).end(), __builtin_return_address(0));
}
void Stream::wait_for(const Event& event) const {
  simulated_gpu::wait_in_stream(stream_of(*this), event_of(event), __builtin_return_address(0));
}

Event::Event() : native_(new FakeEvent) {}
Event::~Event() {
  delete static_cast<FakeEvent*>(native_);
}
void Event::record(const Stream& stream) {
  CONCERTO_CHECK(stream.device() == device_, "an event is recorded in a stream of another GPU");
  event_of(*this).record(&stream_of(stream));
}
bool Event::is_reached() const {
  return event_of(*this).mark().is_reached();
}
void Event::wait() const {
  add_device_count(DeviceCount::kSynchronizations);
  simulated_gpu::wait_on_host(event_of(*this).mark(), __builtin_return_address(0));
}
void Event::settle() const noexcept {
  while (!is_reached()) std::this_thread::yield();
}
double Event::milliseconds_since(const Event& begin) const {
  settle();
  return std::chrono::duration<double, std::milli>(event_of(*this).time() - event_of(begin).time()).count();
}

void copy_on_device(const Stream& stream, void* to, const void* from, std::size_t bytes) {
  simulated_gpu::copy(stream_of(stream), to, from, bytes);
}
void copy_from_pinned(const Stream& stream, void* device, const void* pinned, std::size_t bytes) {
  add_device_count(DeviceCount::kBytesToDevice, bytes);
  copy_on_device(stream, device, pinned, bytes);
}
void copy_to_pinned(const Stream& stream, void* pinned, const void* device, std::size_t bytes) {
  add_device_count(DeviceCount::kBytesToHost, bytes);
  copy_on_device(stream, pinned, device, bytes);
}
void fill_zero(const Stream& stream, void* device, std::size_t bytes) {
  if (bytes > 0) simt::put_work(stream, [=] { std::memset(device, 0, bytes); });
}

QuietDevice::QuietDevice() noexcept {
  transfer_gate().mutex.lock();
  if (void* const event = std::exchange(transfer_gate().last_transfer, nullptr)) {
    while (!static_cast<FakeEvent*>(event)->mark().is_reached()) std::this_thread::yield();
  }
}
QuietDevice::~QuietDevice() {
  transfer_gate().mutex.unlock();
}

void* raw_allocate(std::size_t bytes) noexcept {
  simulated_gpu::count(selected_device == 0 ? "allocations_on_gpu_0" : "allocations_on_gpu_1");
  return simulated_gpu::allocate(bytes);
}
void raw_free(void* pointer) noexcept {
  simulated_gpu::release(pointer);
}
void* raw_allocate_pinned(std::size_t bytes) noexcept {
  simulated_gpu::count(selected_device == 0 ? "allocations_on_gpu_0" : "allocations_on_gpu_1");
  return simulated_gpu::allocate_pinned(bytes);
}
void raw_free_pinned(void* pointer) noexcept {
  simulated_gpu::release_pinned(pointer);
}
std::uint64_t free_memory() {
  return simulated_gpu::free_bytes();
}
/// Work that is late may still use it.
bool keeps_freed_memory() noexcept {
  return simulated_gpu::is_late();
}

}  // namespace concerto::cuda
