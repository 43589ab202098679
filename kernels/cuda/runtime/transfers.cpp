// Copies of ordinary host memory: those that are waited for (runtime.hpp), and those through pinned memory
// (transfers.hpp).
#include "runtime/transfers.hpp"

#include <algorithm>
#include <bit>
#include <cstring>

namespace concerto::cuda {

void copy_to_device(const Stream& stream, void* device, const void* host, std::size_t bytes) {
  if (bytes == 0) return;
  copy_from_pinned(stream, device, host, bytes);
  stream.wait();
}

void copy_to_host(const Stream& stream, void* host, const void* device, std::size_t bytes) {
  if (bytes == 0) return;
  copy_to_pinned(stream, host, device, bytes);
  stream.wait();
}

// Pinned memory is freed only when nothing copies there any more. Errors of the device were met before, or do not
// matter now.
Downloads::~Downloads() {
  for (std::size_t i = 0; i < begun_; ++i) kept_[i].copied.settle();
}

void Downloads::begin(const Stream& work, void* host, const void* device, std::size_t bytes) {
  if (bytes == 0) return;
  if (begun_ == kept_.size()) kept_.emplace_back();
  Copy& copy = kept_[begun_];
  if (copy.pinned.size() < bytes) copy.pinned = PinnedBytes(std::bit_ceil(bytes));
  copy.host = host;
  copy.bytes = bytes;
  computed_.record(work);
  copies_.wait_for(computed_);
  copy_to_pinned(copies_, copy.pinned.data(), device, bytes);
  copy.copied.record(copies_);
  ++begun_;
}

void Downloads::finish() {
  for (std::size_t i = 0; i < begun_; ++i) {
    kept_[i].copied.wait();
    std::memcpy(kept_[i].host, kept_[i].pinned.data(), kept_[i].bytes);
  }
  begun_ = 0;
}

Uploads::~Uploads() {
  for (Slot& slot : slots_) slot.copied.settle();
}

void Uploads::copy(const Stream& stream, void* device, const void* host, std::size_t bytes) {
  for (std::size_t done = 0; done < bytes; done += kSlotBytes) {
    Slot& slot = slots_[next_++ % kSlots];
    const std::size_t piece = std::min(kSlotBytes, bytes - done);
    if (slot.pinned.size() == 0) {
      slot.pinned = PinnedBytes(kSlotBytes);
    } else {
      slot.copied.wait();
    }
    std::memcpy(slot.pinned.data(), static_cast<const std::byte*>(host) + done, piece);
    copy_from_pinned(stream, static_cast<std::byte*>(device) + done, slot.pinned.data(), piece);
    slot.copied.record(stream);
  }
}

}  // namespace concerto::cuda
