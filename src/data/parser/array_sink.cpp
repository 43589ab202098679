// Arrays that grow by chunks (see array_sink.hpp).
#include "data/parser/array_sink.hpp"

#include <algorithm>
#include <utility>

#include "concerto/base/pages.hpp"

namespace concerto::data {

// Makes room for `count` more entries; a first or a too small guess is replaced by one from the share read so far.
template <class T>
void ArraySink::append_array(std::vector<T>& all, const T* more, std::size_t count, double progress) {
  if (all.size() + count > all.capacity()) {
    constexpr double kMargin = 1.1;
    const auto size = static_cast<double>(all.size() + count);
    const double guess = kMargin * size / std::max(progress, 1e-6);
    reserve_large(all, std::max(all.size() + count, static_cast<std::size_t>(std::min(guess, 1e4 * size))));
  }
  // Where the array enters a large page, the next one is wanted, if the file seems to reach it.
  constexpr std::size_t kPage = (std::size_t{1} << 21U) / sizeof(T);
  const bool is_first = all.empty();
  all.insert(all.end(), more, more + count);
  const std::size_t into_page = reinterpret_cast<std::uintptr_t>(all.data() + all.size()) / sizeof(T) % kPage;
  const std::size_t next = all.size() + kPage - into_page;
  const auto expected =
      std::min(all.capacity(), static_cast<std::size_t>(static_cast<double>(all.size()) / std::max(progress, 1e-6)));
  if ((into_page >= count && !is_first) || next >= expected) return;
  const std::lock_guard lock(mutex_);
  soon_written_.push_back(std::as_writable_bytes(std::span(all.data() + next, std::min(kPage, expected - next))));
}

// Else pages would be cleared in `append`, while all other threads wait for their turn.
void ArraySink::look_ahead() {
  std::unique_lock lock(mutex_);
  if (soon_written_.empty()) return;
  const std::span<std::byte> page = soon_written_.back();
  soon_written_.pop_back();
  lock.unlock();
  fetch_pages(page.data(), page.size());
}

void ArraySink::begin(const ParseRules& rules) {
  entries_ = {};
  soon_written_.clear();
  has_values_ = rules.layout.has_values();
  has_times_ = rules.keep_times;
}

void ArraySink::append(const TextParser& chunk, double progress) {
  for (std::size_t side = 0; side < 2; ++side) append_array(column(side), chunk.ids(side), chunk.size(), progress);
  if (has_values_) append_array(entries_.values, chunk.values(), chunk.size(), progress);
  if (has_times_) append_array(entries_.times, chunk.times(), chunk.size(), progress);
}

void ArraySink::renumber(std::size_t side, std::span<const std::uint32_t> numbers) {
  std::vector<std::uint32_t>& ids = column(side);
  pool_->parallel_for(ids.size(), 1U << 16U, [&](std::size_t first, std::size_t last, unsigned) {
    for (std::size_t index = first; index < last; ++index) ids[index] = numbers[ids[index]];
  });
}

std::vector<EntryIndex> ArraySink::count(std::size_t side, std::size_t ids) {
  std::vector<EntryIndex> counts(ids);
  for (const std::uint32_t id : column(side)) ++counts[id];
  return counts;
}

void ArraySink::mirror(int sign, const std::string& file) {
  SeenTriangles seen;
  add_mirror_images(entries_, sign, seen, file);
}

void ArraySink::move_into(RawRatings& ratings) {
  ratings.users.values = std::move(entries_.users.values);
  ratings.items.values = std::move(entries_.items.values);
  ratings.values = std::move(entries_.values);
  ratings.times = std::move(entries_.times);
}

}  // namespace concerto::data
