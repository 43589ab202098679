// Implements the batched download of small kernel results (see results.hpp).
#include "runtime/results.hpp"

#include <algorithm>

namespace concerto::cuda {

KernelResults::Allocation KernelResults::reserve_bytes(std::size_t bytes) {
  constexpr std::size_t kPageBytes = std::size_t{32} << 10U;
  constexpr std::size_t kAlignment = 8;
  bytes = (std::max<std::size_t>(bytes, 1) + kAlignment - 1) / kAlignment * kAlignment;
  if (pages_.empty() || pages_.back().used + bytes > pages_.back().host.size()) {
    const std::size_t size = std::max(bytes, kPageBytes);
    pages_.push_back({DeviceArray<std::byte>(*pool_, size, "measurements"), std::vector<std::byte>(size)});
    fill_zero(*stream_, pages_.back().device.data(), size);
  }
  Page& page = pages_.back();
  const std::size_t at = std::exchange(page.used, page.used + bytes);
  return {page.device.data() + at, page.host.data() + at};
}

void KernelResults::deliver(Downloads& downloads) {
  if (pages_.empty()) (void)reserve_bytes(0);  // Ensure a download, because waiting for it also waits for the stream.
  std::list<Page> pages = std::exchange(pages_, {});
  const std::vector<std::function<void()>> takers = std::exchange(callbacks_, {});
  for (Page& page : pages) downloads.begin(*stream_, page.host.data(), page.device.data(), page.used);
  downloads.finish();
  for (const std::function<void()>& take : takers) take();
}

void KernelResults::discard() noexcept {
  callbacks_.clear();
  pages_.clear();
}

}  // namespace concerto::cuda
