// Reads byte ranges of a remote object, and checks the ETag of each response to detect that the object was replaced.
#include "io/storage/remote_object.hpp"

#include <algorithm>
#include <utility>

#include "io/storage/requests.hpp"

namespace concerto::storage {

RemoteObject::RemoteObject(std::string address, std::size_t head_bytes)
    : address_(std::move(address)), head_(head_bytes) {
  with_retries(address_, [&](ObjectStore& store) { entry_ = store.get(address_, 0, head_); });
  head_.resize(std::min<std::uint64_t>(head_bytes, entry_.size));
  head_.shrink_to_fit();
}

void RemoteObject::read_at(std::uint64_t offset, std::span<std::byte> bytes) const {
  if (offset > size() || bytes.size() > size() - offset)
    throw Error(ErrorCode::kCorrupt, "file is truncated", address_);
  if (offset < head_.size()) {
    const std::size_t kept = std::min<std::size_t>(bytes.size(), head_.size() - offset);
    std::ranges::copy(std::span(head_).subspan(offset, kept), bytes.begin());
    bytes = bytes.subspan(kept);
    offset += kept;
  }
  if (bytes.empty()) return;
  constexpr std::size_t kRangeBytes = std::size_t{8} << 20U;
  const std::size_t step = bytes.size() <= kMaxRequestBytes ? bytes.size() : kRangeBytes;
  run_concurrently(address_, (bytes.size() + step - 1) / step, [&](std::size_t number) {
    const std::size_t begin = number * step;
    with_retries(address_, [&](ObjectStore& store) {
      const Entry read =
          store.get(address_, offset + begin, bytes.subspan(begin, std::min(step, bytes.size() - begin)));
      if (!is_same_version(read, entry_)) throw object_replaced_error(address_);
    });
  });
}

bool is_same_version(const Entry& one, const Entry& other) {
  return one.kind == other.kind && one.size == other.size &&
         (one.tag == other.tag || one.tag.empty() || other.tag.empty());
}

Error object_replaced_error(const std::string& address) {
  return {ErrorCode::kIo, "the object was replaced or removed while it was being read; try again", address};
}

}  // namespace concerto::storage
