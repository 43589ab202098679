// Implements `UncachedFile`. O_DIRECT transfers only whole sectors at aligned addresses, so all data passes through
// aligned buffers.
#include "io/uncached_file.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <new>
#include <utility>

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/progress/activity.hpp"
#include "base/system/large_array.hpp"
#include "io/storage/object_writing.hpp"
#include "io/storage/readership.hpp"
#include "io/storage/storage.hpp"

namespace concerto {
namespace {

constexpr std::size_t kSectorBytes = 4096;
/// The size of a buffer. It exceeds `kTransferBytes` because a read may start and end in the middle of a sector. The
/// excess is a whole huge page, so that Linux aligns the mapping to huge pages.
constexpr std::size_t kTransferBufferBytes = UncachedFile::kTransferBytes + (std::size_t{1} << 21U);

std::byte* map_transfer_buffer() {
  void* const room = ::mmap(nullptr, kTransferBufferBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (room == MAP_FAILED) throw std::bad_alloc();  // NOLINT(*-cstyle-cast,*-no-int-to-ptr): the system's macro
  return static_cast<std::byte*>(room);
}

}  // namespace

void UncachedFile::Unmap::operator()(std::byte* buffer) const noexcept {
  ::munmap(buffer, kTransferBufferBytes);
}

UncachedFile::UncachedFile(std::filesystem::path path, Open open)
    : path_(std::move(path)),
      buffer_(map_transfer_buffer()),
      other_buffer_(open == Open::kMake ? map_transfer_buffer() : nullptr) {
  if (storage::is_remote(path_)) {
    open == Open::kRead ? (void)object_.emplace(path_) : (void)(upload_ = storage::upload_to(path_));
    return;
  }
  descriptor_ =
      open == Open::kRead ? ::open(path_.c_str(), O_RDONLY | O_CLOEXEC) : storage::create_file(path_, O_TRUNC);
  if (descriptor_ < 0) throw io_error(open == Open::kRead ? "open" : "create", path_.string());
  if (open == Open::kRead && std::cmp_less(::lseek(descriptor_, 0, SEEK_END), kTransferBytes)) return;
  // Huge pages allow larger disk requests, because a request can span only a limited number of pages.
  prefer_large_pages(buffer_.get(), kTransferBytes);
  prefer_large_pages(other_buffer_.get(), kTransferBytes);
  pass_cache(true);
}

UncachedFile::UncachedFile(std::filesystem::path path, std::uint64_t most_bytes)
    : UncachedFile(std::move(path), Open::kMake) {
  if (upload_) upload_ = storage::upload_to(path_, most_bytes);
}

UncachedFile::~UncachedFile() {
  storing_ = {};  // Waits for the background write.
  if (descriptor_ >= 0) ::close(descriptor_);
}

void UncachedFile::pass_cache(bool passes) {
  passes_cache_ = ::fcntl(descriptor_, F_SETFL, passes ? O_DIRECT : 0) == 0 && passes;
}

/// Returns whether to retry the system call that just failed. Turns off O_DIRECT after EINVAL, which means that the
/// file system has larger sectors or that the previous call ended in the middle of a sector.
bool UncachedFile::may_try_again() {
  if (errno != EINVAL || !passes_cache_) return errno == EINTR;
  pass_cache(false);
  return true;
}

std::span<const std::byte> UncachedFile::read_at(std::uint64_t offset, std::size_t count) {
  CONCERTO_CHECK(count <= kTransferBytes, "more is read at once than the buffer holds");
  if (object_) {
    object_->read_at(offset, {buffer_.get(), count});
    return {buffer_.get(), count};
  }
  const std::size_t before = offset % kSectorBytes;
  const std::size_t whole = (before + count + kSectorBytes - 1) / kSectorBytes * kSectorBytes;
  for (std::size_t done = 0; done < before + count;) {
    const ssize_t moved =
        ::pread(descriptor_, buffer_.get() + done, whole - done, static_cast<off_t>(offset - before + done));
    if (moved == 0) throw Error(ErrorCode::kCorrupt, "file is truncated", path_.string());
    if (moved < 0 && !may_try_again()) throw io_error("read", path_.string());
    if (moved > 0) done += static_cast<std::size_t>(moved);
  }
  return {buffer_.get() + before, count};
}

void UncachedFile::write(std::span<const std::byte> bytes) {
  if (upload_) return upload_->write(bytes);
  while (!bytes.empty()) {
    const std::size_t count = std::min(bytes.size(), kTransferBytes - filled_);
    std::memcpy(buffer_.get() + filled_, bytes.data(), count);
    filled_ += count;
    bytes = bytes.subspan(count);
    if (filled_ < kTransferBytes) return;
    await_disk();
    buffer_.swap(other_buffer_);
    // If no thread can be started, the write is deferred until `await_disk`.
    storing_ = std::async(std::launch::async | std::launch::deferred, &UncachedFile::store, this,
                          std::span(other_buffer_.get(), std::exchange(filled_, 0)));
  }
}

void UncachedFile::store(std::span<const std::byte> bytes) {
  while (!bytes.empty()) {
    const ssize_t moved = ::write(descriptor_, bytes.data(), bytes.size());
    if (moved < 0 && !may_try_again()) throw io_error("write", path_.string());
    if (moved > 0) bytes = bytes.subspan(static_cast<std::size_t>(moved));
  }
}

void UncachedFile::await_disk() {
  if (storing_.valid()) storing_.get();
}

void UncachedFile::finish() {
  if (upload_) return upload_->finish();
  await_disk();
  pass_cache(false);  // Turn off O_DIRECT, because the remaining bytes may not be a whole number of sectors.
  store({buffer_.get(), std::exchange(filled_, 0)});
  const OpaqueWait wait;
  if (::fsync(descriptor_) != 0) throw io_error("fsync", path_.string());
  if (::close(std::exchange(descriptor_, -1)) != 0) throw io_error("close", path_.string());
}

}  // namespace concerto
