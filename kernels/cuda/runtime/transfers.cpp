// Copies of ordinary host memory: those that are waited for (runtime.hpp), and those through pinned memory
// (transfers.hpp).
#include "runtime/transfers.hpp"

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

namespace concerto::cuda {

void copy_to_device(const Stream& stream, void* device, const void* host, std::size_t bytes) {
  if (bytes == 0) return;
  quietly(copy_from_pinned, stream, device, host, bytes);
  stream.wait();
}

void copy_to_host(const Stream& stream, void* host, const void* device, std::size_t bytes) {
  if (bytes == 0) return;
  quietly(copy_to_pinned, stream, host, device, bytes);
  stream.wait();
}

// Pinned memory is freed only when nothing copies there any more. Errors of the device were met before, or do not
// matter now.
Downloads::~Downloads() {
  forget();
}

void Downloads::begin(const Stream& work, void* host, const void* device, std::size_t bytes) {
  if (bytes == 0) return;
  computed_.record(work);
  begin(computed_, host, device, bytes);
}

void Downloads::begin(const Event& ready, void* host, const void* device, std::size_t bytes) {
  copies_.wait_for(ready);
  for (std::size_t done = 0; done < bytes; done += kMostBytes) {
    const std::size_t piece = std::min(kMostBytes, bytes - done);
    if (used_ + piece > pinned_.size()) {
      const std::size_t wanted = std::min(kMostBytes, std::bit_ceil(used_ + piece));
      finish();
      if (wanted > pinned_.size()) pinned_ = PinnedBytes(wanted, copies_.device());
    }
    copy_to_pinned(copies_, static_cast<std::byte*>(pinned_.data()) + used_,
                   static_cast<const std::byte*>(device) + done, piece);
    copied_.record(copies_);
    begun_.push_back({static_cast<std::byte*>(host) + done, piece});
    used_ += piece;
  }
}

void Downloads::finish() {
  if (begun_.empty()) return;
  const std::vector<Copy> copies = std::exchange(begun_, {});
  used_ = 0;
  copied_.wait();
  const auto* next = static_cast<const std::byte*>(pinned_.data());
  for (const Copy& copy : copies) std::memcpy(copy.host, std::exchange(next, next + copy.bytes), copy.bytes);
}

void Downloads::forget() noexcept {
  if (!begun_.empty()) copied_.settle();
  begun_.clear();
  used_ = 0;
}

Uploads::~Uploads() {
  for (Slot& slot : slots_) slot.copied.settle();
}

void Uploads::copy(const Stream& stream, void* device, const void* host, std::size_t bytes) {
  for (std::size_t done = 0; done < bytes; done += kSlotBytes) {
    Slot& slot = slots_[next_++ % kSlots];
    const std::size_t piece = std::min(kSlotBytes, bytes - done);
    if (slot.pinned.size() == 0) {
      slot.pinned = PinnedBytes(kSlotBytes, stream.device());
    } else if (!slot.copied.is_reached()) {
      slot.copied.wait();
    }
    std::memcpy(slot.pinned.data(), static_cast<const std::byte*>(host) + done, piece);
    copy_from_pinned(stream, static_cast<std::byte*>(device) + done, slot.pinned.data(), piece);
    slot.copied.record(stream);
  }
}

}  // namespace concerto::cuda
