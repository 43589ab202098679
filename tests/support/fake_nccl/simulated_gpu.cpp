// See simulated_gpu.hpp.
#include "support/fake_nccl/simulated_gpu.hpp"

#include <atomic>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <map>
#include <new>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include <dlfcn.h>
#include <sys/mman.h>

#include "base/check.hpp"

namespace concerto::simulated_gpu {
namespace {

constexpr std::size_t kArenaBytes = std::size_t{64} << 30U;
constexpr std::size_t kLargeBytes = std::size_t{12} << 20U;
constexpr std::size_t kPageBytes = 4096;
constexpr std::align_val_t kAlignment{256};

using Allocations = std::map<const std::byte*, std::size_t, std::less<>>;

struct State {
  State() {
    const char* const all = std::getenv("SIMULATED_GPU");
    std::istringstream words(all != nullptr ? all : "");
    for (std::string word; std::getline(words, word, ',');) {
      const std::size_t sign = word.find('=');
      settings[word.substr(0, sign)] = sign == std::string::npos ? "" : word.substr(sign + 1);
    }
    is_late = settings.contains("late");
    has_eager_copies = settings.contains("eager_copies");
    if (settings.contains("memory")) capacity = std::stoull(settings["memory"]);
    if (settings.contains("drop_wait")) dropped_wait = std::stoull(settings["drop_wait"]);
    if (!is_late) return;
    arena = static_cast<std::byte*>(
        mmap(nullptr, kArenaBytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0));
    CONCERTO_CHECK(arena != MAP_FAILED, "cannot reserve the memory of the simulated GPU");
  }

  std::map<std::string, std::string> settings;
  std::atomic<bool> is_late;
  bool has_eager_copies;
  std::atomic<bool> skips_kernels = false;
  std::uint64_t capacity = std::uint64_t{4} << 30U;
  std::uintptr_t dropped_wait = 0;

  std::mutex mutex;
  std::set<FakeStream*> streams;
  Allocations on_device;
  Allocations pinned;
  std::uint64_t used = 0;
  std::map<std::string_view, std::uint64_t> counts;
  std::set<const void*> checked_kernels;
  std::map<const FakeStream*, std::map<const void*, const char*>> new_kernels;
  std::set<std::string> unchecked;
  FakeStream::Mark last_transfer;
  std::map<const void*, std::uintptr_t> wait_sites;  ///< with their offsets in the program

  std::mutex arena_mutex;
  std::byte* arena = nullptr;  ///< null: device memory comes from the heap, where sanitizers can check it
  std::size_t arena_used = 0;
  int busy_streams = 0;
};

State& state() {
  static auto* const one = new State;  // Threads may still use it while the process exits.
  return *one;
}

/// Device memory is accessible only while a stream works.
void note_busy(bool is_busy) {
  State& gpu = state();
  if (gpu.arena == nullptr) return;
  const std::lock_guard lock(gpu.arena_mutex);
  gpu.busy_streams += is_busy ? 1 : -1;
  if (gpu.busy_streams == (is_busy ? 1 : 0))
    mprotect(gpu.arena, gpu.arena_used, is_busy ? PROT_READ | PROT_WRITE : PROT_NONE);
}

std::byte* take_from_arena(std::size_t bytes) {
  State& gpu = state();
  const std::lock_guard lock(gpu.arena_mutex);
  const std::size_t size = (bytes / kPageBytes + 1) * kPageBytes;
  std::byte* const memory = gpu.arena + std::exchange(gpu.arena_used, gpu.arena_used + size);
  CONCERTO_CHECK(gpu.arena_used <= kArenaBytes, "the addresses of the simulated GPU are used up");
  mprotect(memory, size, PROT_READ | PROT_WRITE);
  if (!gpu.skips_kernels) std::memset(memory, 0xff, bytes);
  if (gpu.busy_streams == 0) mprotect(memory, size, PROT_NONE);
  return memory;
}

std::byte* take_from_heap(std::size_t bytes) {
  auto* const memory = static_cast<std::byte*>(::operator new(bytes, kAlignment, std::nothrow));
  if (memory != nullptr) std::memset(memory, state().skips_kernels ? 0 : 0xff, bytes);
  return memory;
}

bool holds(const Allocations& all, const void* memory, std::size_t bytes) {
  const auto* const begin = static_cast<const std::byte*>(memory);
  const std::lock_guard lock(state().mutex);
  auto found = all.upper_bound(begin);
  if (found == all.begin()) return false;
  --found;
  return begin + bytes <= found->first + found->second;
}

std::size_t remove(Allocations& all, void* memory) {
  const std::lock_guard lock(state().mutex);
  const auto node = all.extract(static_cast<const std::byte*>(memory));
  CONCERTO_CHECK(!node.empty(), "memory that is not of the device is given back to it");
  return node.mapped();
}

void note_blocking_call() {
  const std::lock_guard lock(state().mutex);
  if (!state().last_transfer.is_reached()) ++state().counts["beside_nccl"];
}

bool is_dropped(const void* site) {
  State& gpu = state();
  const std::lock_guard lock(gpu.mutex);
  const auto [known, is_new] = gpu.wait_sites.try_emplace(site);
  if (Dl_info module{}; is_new && dladdr(site, &module) != 0) {
    known->second = reinterpret_cast<std::uintptr_t>(site) - reinterpret_cast<std::uintptr_t>(module.dli_fbase);
  }
  return gpu.dropped_wait != 0 && known->second == gpu.dropped_wait;
}

[[gnu::destructor]] void write_counts() {
  State& gpu = state();
  if (!gpu.settings.contains("counts")) return;
  const char* const rank = std::getenv("CONCERTO_RANK");
  std::ofstream out(gpu.settings["counts"] + "/" + (rank != nullptr ? rank : "0") + ".json");
  const std::lock_guard lock(gpu.mutex);
  out << "{";
  for (const auto& [name, amount] : gpu.counts) out << '"' << name << "\": " << amount << ", ";
  for (const auto& [stream, kernels] : gpu.new_kernels) {
    for (const auto& [kernel, name] : kernels) gpu.unchecked.insert(name);
  }
  out << R"("unchecked": ")";
  for (const std::string& name : gpu.unchecked) out << name << ' ';
  out << "\", ";
  out << "\"waits\": [";
  const char* separator = "";
  for (const auto& [site, offset] : gpu.wait_sites) out << std::exchange(separator, ", ") << offset;
  out << "]}\n";
}

}  // namespace

void set_late(bool is_late) noexcept {
  state().is_late = is_late;
}
bool is_late() noexcept {
  return state().is_late;
}
bool skips_kernels() noexcept {
  return state().skips_kernels;
}

bool skips_transfer(std::size_t bytes) noexcept {
  return skips_kernels() && bytes > kPageBytes;
}

FakeStream* open_stream(FakeStream::Pace pace) {
  State& gpu = state();
  if (gpu.is_late) pace = gpu.has_eager_copies ? FakeStream::Pace::kEager : FakeStream::Pace::kLate;
  auto* const stream = new FakeStream(pace, note_busy);
  const std::lock_guard lock(gpu.mutex);
  gpu.streams.insert(stream);
  return stream;
}

void close_stream(FakeStream* stream) {
  {
    const std::lock_guard lock(state().mutex);
    state().streams.erase(stream);
    for (const auto& [kernel, name] : state().new_kernels[stream]) {
      state().checked_kernels.insert(kernel);
      state().unchecked.insert(name);
    }
    state().new_kernels.erase(stream);
  }
  delete stream;
}

void put_kernel(FakeStream& stream, std::function<void()> kernel) {
  if (state().has_eager_copies) stream.become_late();
  if (!skips_kernels()) stream.put(std::move(kernel));
}

void note_launch(const FakeStream& stream, const void* kernel, const char* name) {
  const std::lock_guard lock(state().mutex);
  state().unchecked.clear();
  if (!state().checked_kernels.contains(kernel)) state().new_kernels[&stream][kernel] = name;
}

void note_transfer(const FakeStream& stream) {
  const std::lock_guard lock(state().mutex);
  state().last_transfer = stream.end();
}

void copy(FakeStream& stream, void* to, const void* from, std::size_t bytes) {
  if (bytes == 0) return;
  const bool is_upload = is_on_device(to, bytes);
  if (is_upload != is_on_device(from, bytes)) {
    count(is_upload ? "bytes_to_device" : "bytes_to_host", bytes);
    if (!is_pinned(is_upload ? from : to, bytes)) note_blocking_call();
  }
  if (!is_upload || !skips_transfer(bytes)) stream.put([=] { std::memcpy(to, from, bytes); });
}

void* allocate(std::size_t bytes) noexcept {
  note_blocking_call();
  State& gpu = state();
  const std::lock_guard lock(gpu.mutex);
  if (bytes > gpu.capacity - gpu.used) return nullptr;
  if (bytes >= kLargeBytes && gpu.settings.contains("no_kernels")) gpu.skips_kernels = true;
  std::byte* const memory = gpu.arena != nullptr ? take_from_arena(bytes) : take_from_heap(bytes);
  if (memory == nullptr) return nullptr;
  gpu.on_device[memory] = bytes;
  gpu.used += bytes;
  gpu.counts["peak_bytes"] = std::max(gpu.counts["peak_bytes"], gpu.used);
  return memory;
}

void release(void* memory) noexcept {
  note_blocking_call();
  State& gpu = state();
  std::vector<FakeStream::Mark> ends;
  if (const std::lock_guard lock(gpu.mutex); gpu.is_late) {
    for (const FakeStream* stream : gpu.streams) ends.push_back(stream->end());
  }
  for (const FakeStream::Mark& end : ends) {
    while (!end.is_reached()) std::this_thread::yield();
  }
  const std::size_t bytes = remove(gpu.on_device, memory);
  if (gpu.arena != nullptr) {
    madvise(memory, bytes, MADV_DONTNEED);
  } else {
    ::operator delete(memory, kAlignment);
  }
  const std::lock_guard lock(gpu.mutex);
  gpu.used -= bytes;
}

void* allocate_pinned(std::size_t bytes) noexcept {
  note_blocking_call();
  std::byte* const memory = take_from_heap(bytes);
  const std::lock_guard lock(state().mutex);
  if (memory != nullptr) state().pinned[memory] = bytes;
  return memory;
}

void release_pinned(void* memory) noexcept {
  note_blocking_call();
  remove(state().pinned, memory);
  ::operator delete(memory, kAlignment);
}

bool is_on_device(const void* memory, std::size_t bytes) {
  return holds(state().on_device, memory, bytes);
}
bool is_pinned(const void* memory, std::size_t bytes) {
  return holds(state().pinned, memory, bytes);
}
std::uint64_t total_bytes() noexcept {
  return state().capacity;
}
std::uint64_t free_bytes() {
  const std::lock_guard lock(state().mutex);
  return state().capacity - state().used;
}

void wait_on_host(const FakeStream::Mark& mark, const void* site) {
  count("synchronizations");
  if (!is_dropped(site)) mark.await();
}

void wait_in_stream(FakeStream& stream, const FakeEvent& event, const void* site) {
  if (!is_dropped(site)) event.hold_back(stream);
}

void count(std::string_view name, std::uint64_t amount) {
  const std::lock_guard lock(state().mutex);
  state().counts[name] += amount;
}

}  // namespace concerto::simulated_gpu
