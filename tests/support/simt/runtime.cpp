// The device of kernels/cuda/runtime/runtime.hpp on the host machine: memory is the host's, streams are those of
// streams.hpp.
#include "runtime/runtime.hpp"

#include <chrono>
#include <cstring>
#include <deque>
#include <new>
#include <utility>

#include "streams.hpp"
#include "traits.hpp"

namespace concerto::simt {
namespace {

bool streams_are_late = false;

/// What Stream::native points to. Events keep it, too: a stream may end before them.
struct Queue {
  std::deque<std::function<void()>> work;
  std::uint64_t done = 0;

  [[nodiscard]] std::uint64_t end() const noexcept { return done + work.size(); }
  void reach(std::uint64_t place) {
    while (done < place && !work.empty()) {
      const std::function<void()> next = std::move(work.front());
      work.pop_front();
      ++done;
      next();
    }
  }
};
using SharedQueue = std::shared_ptr<Queue>;

const SharedQueue& queue_of(const cuda::Stream& stream) {
  return *static_cast<const SharedQueue*>(stream.native());
}

/// What Event points to.
struct Mark {
  SharedQueue queue;
  std::uint64_t place = 0;
  std::chrono::steady_clock::time_point time;

  void reach() const {
    if (queue) queue->reach(place);
  }
};

Mark& mark_in(void* native) {
  return *static_cast<Mark*>(native);
}

}  // namespace

void set_late_streams(bool are_late) noexcept {
  streams_are_late = are_late;
}

void put_work(const cuda::Stream& stream, std::function<void()> work) {
  Queue& queue = *queue_of(stream);
  queue.work.push_back(std::move(work));
  if (!streams_are_late) queue.reach(queue.end());
}

void catch_up(const cuda::Stream& stream) {
  Queue& queue = *queue_of(stream);
  queue.reach(queue.end());
}

}  // namespace concerto::simt

namespace concerto::cuda {

using simt::mark_in;

Availability find_device() {
  Availability found;
  found.usable = true;
  found.facts = {"host machine",         9, 0, 4, std::size_t{1} << 20, simt::traits().shared_bytes_per_block,
                 std::uint64_t{4} << 30, 0, 0};
  return found;
}

Stream::Stream() : native_(new simt::SharedQueue(std::make_shared<simt::Queue>())) {}
Stream::~Stream() {
  delete static_cast<simt::SharedQueue*>(native_);
}
void Stream::wait() const {
  simt::catch_up(*this);
}
void Stream::wait_for(const Event& event) const {
  simt::put_work(*this, [mark = mark_in(event.native())] { mark.reach(); });
}

Event::Event() : native_(new simt::Mark) {}
Event::~Event() {
  delete static_cast<simt::Mark*>(native_);
}
void Event::record(const Stream& stream) {
  const simt::SharedQueue& queue = simt::queue_of(stream);
  mark_in(native_) = {queue, queue->end(), std::chrono::steady_clock::now()};
}
void Event::wait() const {
  mark_in(native_).reach();
}
void Event::settle() const noexcept {
  mark_in(native_).reach();
}
double Event::milliseconds_since(const Event& begin) const {
  wait();
  return std::chrono::duration<double, std::milli>(mark_in(native_).time - mark_in(begin.native_).time).count();
}

void copy_on_device(const Stream& stream, void* to, const void* from, std::size_t bytes) {
  if (bytes > 0) simt::put_work(stream, [=] { std::memcpy(to, from, bytes); });
}
void copy_from_pinned(const Stream& stream, void* device, const void* pinned, std::size_t bytes) {
  copy_on_device(stream, device, pinned, bytes);
}
void copy_to_pinned(const Stream& stream, void* pinned, const void* device, std::size_t bytes) {
  copy_on_device(stream, pinned, device, bytes);
}
void fill_zero(const Stream& stream, void* device, std::size_t bytes) {
  if (bytes > 0) simt::put_work(stream, [=] { std::memset(device, 0, bytes); });
}

// Fresh memory holds NaN. Aligned as a device's is.
void* raw_allocate(std::size_t bytes) noexcept {
  void* pointer = ::operator new (bytes, std::align_val_t{256}, std::nothrow);
  if (pointer != nullptr) std::memset(pointer, 0xff, bytes);
  return pointer;
}
void raw_free(void* pointer) noexcept {
  ::operator delete (pointer, std::align_val_t{256});
}
void* raw_allocate_pinned(std::size_t bytes) noexcept {
  return raw_allocate(bytes);
}
void raw_free_pinned(void* pointer) noexcept {
  raw_free(pointer);
}
std::uint64_t free_memory() {
  return std::uint64_t{4} << 30;
}
/// Work that is late may still use it.
bool keeps_freed_memory() noexcept {
  return simt::streams_are_late;
}

}  // namespace concerto::cuda
