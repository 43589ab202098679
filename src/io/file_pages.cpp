// Advice to the kernel about the pages of mapped files (see pages.hpp).
#include "io/file_pages.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <mutex>

#include <sys/mman.h>
#include <unistd.h>

#include "base/checksum.hpp"
#include "base/system/pages.hpp"

namespace concerto {
namespace {

struct FileMappings {
  std::mutex mutex;
  std::map<const std::byte*, std::size_t> sizes;
};

FileMappings& file_mappings() {
  static auto* const mappings = new FileMappings;  // Static objects may own mappings, so it is never destroyed.
  return *mappings;
}

bool is_in_mapped_file(std::span<const std::byte> bytes) {
  FileMappings& all = file_mappings();
  const std::scoped_lock lock(all.mutex);
  auto after = all.sizes.upper_bound(bytes.data());
  if (bytes.empty() || after == all.sizes.begin()) return false;
  const auto& [begin, size] = *--after;
  return std::less_equal()(bytes.data() + bytes.size(), begin + size);
}

/// Calls madvise on all pages that overlap `bytes`.
void advise_pages(std::span<const std::byte> bytes, int advice) {
  const auto page = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
  const std::size_t before = reinterpret_cast<std::uintptr_t>(bytes.data()) % page;
  // NOLINTNEXTLINE(*-const-cast): madvise takes void*
  (void)::madvise(const_cast<std::byte*>(bytes.data()) - before, before + bytes.size(), advice);
}

}  // namespace

void add_file_mapping(std::span<const std::byte> mapping) {
  const std::scoped_lock lock(file_mappings().mutex);
  file_mappings().sizes.emplace(mapping.data(), mapping.size());
}

void remove_file_mapping(const std::byte* begin) noexcept {
  const std::scoped_lock lock(file_mappings().mutex);
  file_mappings().sizes.erase(begin);
}

void drop_file_pages(std::span<const std::byte> bytes) noexcept {
  if (is_in_mapped_file(bytes)) advise_pages(bytes, MADV_DONTNEED);
}

void load_file_pages(std::span<const std::byte> bytes) noexcept {
  constexpr std::size_t kRequestBytes = std::size_t{128} << 10U;  // Linux may cut a longer request short.
  constexpr int kPopulateRead = 22;  // MADV_POPULATE_READ, which older headers do not define.
  if (!is_in_mapped_file(bytes)) return;
  for (std::size_t at = 0; at < bytes.size(); at += kRequestBytes) {
    advise_pages(bytes.subspan(at, std::min(kRequestBytes, bytes.size() - at)), MADV_WILLNEED);
  }
  advise_pages(bytes, kPopulateRead);
}

void stream_pages(std::span<const std::byte> bytes, const std::function<void(std::span<const std::byte>)>& visit) {
  constexpr std::size_t kPieceBytes = std::size_t{4} << 20U;
  for (std::size_t at = 0; at < bytes.size(); at += kPieceBytes) {
    const std::span<const std::byte> piece = bytes.subspan(at, std::min(kPieceBytes, bytes.size() - at));
    visit(piece);
    drop_file_pages(piece);
  }
}

std::uint64_t streamed_checksum(std::span<const std::byte> bytes) {
  ChecksumStream stream;
  stream_pages(bytes, [&](std::span<const std::byte> piece) { stream.update(piece); });
  return stream.digest();
}

}  // namespace concerto
