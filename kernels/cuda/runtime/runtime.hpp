// The device as the cuda backend sees it: facts, streams, memory from one pool, copies, time.
//
// No vendor header is needed to use it. kernels/cuda/nvidia implements it on CUDA; tests/support/simt on the host. All
// work of a backend is put into one stream, in order: an operation's result is visible to the next operation without
// waiting, and host code waits (`wait`) only where it reads. Another stream is for copies beside that work. Errors of
// the device are thrown as Error{kIo}, and are final for the process: CUDA says so.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace concerto::cuda {

struct DeviceFacts {
  std::string name;
  int major = 0;  ///< compute capability
  int minor = 0;
  unsigned multiprocessors = 1;
  std::size_t l2_bytes = 0;
  std::size_t shared_bytes_per_block = 0;  ///< the most that a block may ask for
  std::uint64_t memory_bytes = 0;
  int driver = 0;  ///< as CUDA writes versions: 13000 is 13.0
  int runtime = 0;
};

/// Whether there is a device that this program can use, and if not, why, in a few words for the user.
struct Availability {
  bool usable = false;
  std::string reason;
  DeviceFacts facts;
  bool is_present = false;  ///< The machine has a GPU for this process, whether it is usable or not.
};
[[nodiscard]] Availability find_device(int device = 0);

/// Selects a GPU for the calling thread, and restores the thread's previous choice afterwards.
///
/// Streams, events, pools and pinned memory belong to the GPU that is selected when they are made. They select it
/// themselves whenever they are used, so any thread can call the backend.
class DeviceScope {
 public:
  explicit DeviceScope(int device) noexcept;
  ~DeviceScope();
  DeviceScope(const DeviceScope&) = delete;
  DeviceScope& operator=(const DeviceScope&) = delete;

  [[nodiscard]] static int selected() noexcept;

 private:
  std::optional<int> previous_;  ///< It is empty if nothing has to be restored, and -1 if the thread had no GPU.
};

struct LaunchShape {
  unsigned grid_x = 1;
  unsigned grid_y = 1;
  unsigned block = 32;
  std::size_t shared_bytes = 0;
};

class Event;

/// Work in order. Move-only owner.
class Stream {
 public:
  Stream();
  ~Stream();
  Stream(Stream&& other) noexcept : native_(std::exchange(other.native_, nullptr)), device_(other.device_) {}
  Stream& operator=(Stream&&) = delete;
  Stream(const Stream&) = delete;
  [[nodiscard]] void* native() const noexcept { return native_; }
  [[nodiscard]] int device() const noexcept { return device_; }
  /// Returns when all work put in so far is done; throws the first error that it met.
  void wait() const;
  /// What is put in from here on begins when the event, recorded in another stream, has been reached. The host goes on.
  void wait_for(const Event& event) const;

 private:
  void* native_ = nullptr;
  int device_ = DeviceScope::selected();
};

/// A point in a stream, to be waited for or measured from. Until it is recorded it counts as reached. Move-only owner.
class Event {
 public:
  Event();
  ~Event();
  Event(Event&& other) noexcept : native_(std::exchange(other.native_, nullptr)), device_(other.device_) {}
  Event& operator=(Event&&) = delete;
  Event(const Event&) = delete;
  [[nodiscard]] void* native() const noexcept { return native_; }
  void record(const Stream& stream);
  /// Returns when it has been reached; throws the first error that the device met.
  void wait() const;
  [[nodiscard]] bool is_reached() const;
  /// The same as wait() where errors do not matter any more.
  void settle() const noexcept;
  /// Milliseconds from `begin` to this event, both recorded; waits for this one.
  [[nodiscard]] double milliseconds_since(const Event& begin) const;

 private:
  void* native_ = nullptr;
  int device_ = DeviceScope::selected();
};

/// Copies and fills in the order of the stream. These two take any host memory and return when the copy is done, so
/// that it may be changed or freed at once: CUDA does not promise to have read or written it before.
void copy_to_device(const Stream& stream, void* device, const void* host, std::size_t bytes);
void copy_to_host(const Stream& stream, void* host, const void* device, std::size_t bytes);
/// The same without the wait: the memory is nobody else's until an event that was recorded afterwards has been
/// reached. The host is sure to go on meanwhile only where it is of PinnedBytes.
void copy_from_pinned(const Stream& stream, void* device, const void* pinned, std::size_t bytes);
void copy_to_pinned(const Stream& stream, void* pinned, const void* device, std::size_t bytes);
void copy_on_device(const Stream& stream, void* to, const void* from, std::size_t bytes);
void fill_zero(const Stream& stream, void* device, std::size_t bytes);

/// While it exists, the process has no NCCL transfer queued (base/gpu/transfer_gate.hpp). Calls that may wait for the
/// whole device or hold a lock of the driver need one: allocations, copies of ordinary memory, and the loading of
/// kernels.
class QuietDevice {
 public:
  QuietDevice() noexcept;
  ~QuietDevice();
  QuietDevice(const QuietDevice&) = delete;
  QuietDevice& operator=(const QuietDevice&) = delete;
};

auto quietly(const auto& call, const auto&... arguments) {
  const QuietDevice quiet;
  return call(arguments...);
}

/// Straight from and to the device; null where the device has no such memory left.
[[nodiscard]] void* raw_allocate(std::size_t bytes) noexcept;
void raw_free(void* pointer) noexcept;
/// Host memory that the device reaches by itself; null where there is not that much.
[[nodiscard]] void* raw_allocate_pinned(std::size_t bytes) noexcept;
void raw_free_pinned(void* pointer) noexcept;
/// Bytes free on the device now.
[[nodiscard]] std::uint64_t free_memory();
/// Should freed memory be handed out again (a device), or given back at once, so that a checker sees each use of freed
/// memory (the host machine)?
[[nodiscard]] bool keeps_freed_memory() noexcept;

/// Pinned host memory. Error{kOutOfMemory} where there is not that much. Move-only owner.
class PinnedBytes {
 public:
  PinnedBytes() = default;
  explicit PinnedBytes(std::size_t bytes, int device = DeviceScope::selected());
  ~PinnedBytes();
  PinnedBytes(PinnedBytes&& other) noexcept
      : data_(std::exchange(other.data_, nullptr)), size_(std::exchange(other.size_, 0)), device_(other.device_) {}
  PinnedBytes& operator=(PinnedBytes&& other) noexcept {
    std::swap(device_, other.device_);
    std::swap(data_, other.data_);
    std::swap(size_, other.size_);
    return *this;
  }
  [[nodiscard]] void* data() noexcept { return data_; }
  [[nodiscard]] std::size_t size() const noexcept { return size_; }

 private:
  void* data_ = nullptr;
  std::size_t size_ = 0;
  int device_ = 0;
};

/// The one place that device memory comes from. Freed blocks are kept and handed out again for requests of the same
/// rounded size, so that nothing is allocated in a loop. Not thread-safe. Outlives what it gave.
class MemoryPool {
 public:
  MemoryPool() = default;
  ~MemoryPool();
  MemoryPool(const MemoryPool&) = delete;
  MemoryPool& operator=(const MemoryPool&) = delete;

  /// Never null for bytes > 0. Error{kOutOfMemory} saying what asked for how much and what is left.
  [[nodiscard]] void* allocate(std::size_t bytes, const char* what);
  void release(void* pointer, std::size_t bytes) noexcept;
  /// 0: what the device has. A request beyond the limit fails as if the device had no more.
  void set_limit(std::uint64_t bytes) noexcept { limit_ = bytes; }
  [[nodiscard]] std::uint64_t used_bytes() const noexcept { return used_; }
  /// The most that was in use at a time.
  [[nodiscard]] std::uint64_t peak_bytes() const noexcept { return peak_; }
  void reset_peak() noexcept { peak_ = used_; }
  /// available_bytes(), less what was in use at the peak and is not now.
  [[nodiscard]] std::uint64_t spare_bytes() const;
  /// What could still be allocated: free on the device or kept here, within the limit.
  [[nodiscard]] std::uint64_t available_bytes() const;

  /// Returns the freed blocks to the device.
  void give_back_kept() noexcept;

  /// The size that a request of `bytes` takes.
  [[nodiscard]] static std::size_t rounded(std::size_t bytes) noexcept;

 private:
  std::multimap<std::size_t, void*> kept_;
  std::uint64_t kept_bytes_ = 0;
  std::uint64_t used_ = 0;
  std::uint64_t peak_ = 0;
  std::uint64_t limit_ = 0;
  int device_ = DeviceScope::selected();
};

/// An array on the device, not initialized. Move-only owner.
template <class T>
class DeviceArray {
 public:
  DeviceArray() = default;
  DeviceArray(MemoryPool& pool, std::size_t size, const char* what)
      : pool_(&pool), data_(static_cast<T*>(pool.allocate(size * sizeof(T), what))), size_(size) {}
  /// A copy of `values`.
  DeviceArray(MemoryPool& pool, const Stream& stream, std::span<const T> values, const char* what)
      : DeviceArray(pool, values.size(), what) {
    copy_to_device(stream, data_, values.data(), values.size_bytes());
  }
  DeviceArray(DeviceArray&& other) noexcept
      : pool_(other.pool_), data_(std::exchange(other.data_, nullptr)), size_(std::exchange(other.size_, 0)) {}
  DeviceArray& operator=(DeviceArray&& other) noexcept {
    if (this != &other) {
      reset();
      pool_ = other.pool_;
      data_ = std::exchange(other.data_, nullptr);
      size_ = std::exchange(other.size_, 0);
    }
    return *this;
  }
  ~DeviceArray() { reset(); }

  [[nodiscard]] T* data() noexcept { return data_; }
  [[nodiscard]] const T* data() const noexcept { return data_; }
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] bool empty() const noexcept { return size_ == 0; }
  [[nodiscard]] std::uint64_t bytes() const noexcept { return size_ * sizeof(T); }

 private:
  void reset() noexcept {
    if (data_ != nullptr) pool_->release(data_, size_ * sizeof(T));
    data_ = nullptr;
    size_ = 0;
  }
  MemoryPool* pool_ = nullptr;
  T* data_ = nullptr;
  std::size_t size_ = 0;
};

/// Scratch memory of an operation that keeps its size between calls: grows, never shrinks, contents not kept.
template <class T>
class Scratch {
 public:
  [[nodiscard]] T* at_least(MemoryPool& pool, std::size_t size, const char* what) {
    if (array_.size() < size) {
      array_ = {};
      array_ = DeviceArray<T>(pool, size, what);
    }
    return array_.data();
  }
  [[nodiscard]] std::uint64_t bytes() const noexcept { return array_.bytes(); }

 private:
  DeviceArray<T> array_;
};

}  // namespace concerto::cuda
