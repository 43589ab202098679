// See array_sink.hpp.
#include "table/parser/array_sink.hpp"

#include <algorithm>
#include <utility>

#include "base/system/pages.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"

namespace concerto::data {

// Appends `count` elements to `all`. If the capacity is too small, reserves the final size that is expected from
// `progress`, the fraction of the file read so far.
template <class T>
void ArraySink::append_array(std::vector<T>& all, const T* more, std::size_t count, double progress) {
  if (all.size() + count > all.capacity()) {
    constexpr double kMargin = 1.1;
    const auto size = static_cast<double>(all.size() + count);
    const double guess = kMargin * size / std::max(progress, 1e-6);
    reserve_large(all, std::max(all.size() + count, static_cast<std::size_t>(std::min(guess, 1e4 * size))));
  }
  // When the array enters a new huge page, queue the following page for `prepare_next_append`, provided that the array
  // is expected to reach it.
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

// Touches one memory page that an array will soon grow into, so that the kernel allocates it now. Otherwise the kernel
// would zero the page during `append`, while all other threads wait for their turn.
void ArraySink::prepare_next_append() {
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
  keeps_spellings_ = rules.keeps_spellings();
  for (std::size_t side = 0; side < 2; ++side) {
    labels_[side] = rules.is_label[side] ? std::make_unique<LabelTable>() : nullptr;
  }
}

void ArraySink::number_labels(TextParser& chunk) {
  for (std::size_t side = 0; side < 2; ++side) {
    if (labels_[side]) chunk.number_labels(side, *labels_[side]);
  }
}

void ArraySink::append(const TextParser& chunk, double progress) {
  for (std::size_t side = 0; side < 2; ++side) append_array(ids_of(side), chunk.ids(side), chunk.size(), progress);
  if (has_values_) append_array(entries_.values, chunk.values(), chunk.size(), progress);
  if (has_times_) append_array(entries_.times, chunk.times(), chunk.size(), progress);
}

std::string ArraySink::sort_labels(std::size_t side, bool saw_decimal, IdColumn& column) {
  // For now, `column.values` maps each label's number in the table to its sorted position.
  column.labels = labels_[side]->take_sorted(column.values, *pool_);
  if (!keeps_spellings_) {
    if (const auto cut = std::ranges::find_if(column.labels, is_rounded_number); cut != column.labels.end())
      return *cut;
    if (saw_decimal || std::ranges::any_of(column.labels, has_exponent)) fold_whole_numbers(column);
  }
  const std::vector<std::uint32_t> ranks = std::exchange(column.values, {});
  std::vector<std::uint32_t>& ids = ids_of(side);
  pool_->parallel_for(ids.size(), 1U << 16U, [&](std::size_t first, std::size_t last, unsigned) {
    for (std::size_t index = first; index < last; ++index) ids[index] = ranks[ids[index]];
  });
  return {};
}

std::string ArraySink::dominant_missing_word(std::size_t side, const IdColumn& column) {
  return std::string(find_dominant_missing_word(column, [&] {
    std::vector<EntryIndex> counts(column.labels.size());
    for (const std::uint32_t id : ids_of(side)) ++counts[id];
    return counts;
  }));
}

void ArraySink::mirror_triangle(int sign, const std::string& file) {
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
