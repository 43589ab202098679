// Implements three sorts. Distinct keys from a small range are sorted with a bitmap. Otherwise, short rows are sorted
// by counting the smaller keys for each key, and long rows by an LSD radix sort.
#include "data/build/row_sorter.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <limits>
#include <numeric>

#include "base/check.hpp"

namespace concerto {
namespace {

constexpr std::size_t kShortRow = 32;
constexpr std::size_t kMaxBitmapWords = 2048;

/// Sets a bit for each key, and ranks each key by the number of set bits below its own. Returns false if keys repeat.
#ifdef __x86_64__
[[gnu::target("popcnt")]]
#endif
bool rank_keys_by_bitmap(std::span<const std::uint32_t> keys, std::size_t words, std::span<std::uint32_t> order) {
  std::array<std::uint64_t, kMaxBitmapWords> marks;
  std::array<std::uint32_t, kMaxBitmapWords> before;
  std::fill_n(marks.begin(), words, std::uint64_t{0});
  for (const std::uint32_t key : keys) marks[key / 64] |= std::uint64_t{1} << (key % 64);
  std::uint32_t marked = 0;
  for (std::size_t word = 0; word < words && marked < keys.size(); ++word) {
    before[word] = marked;
    marked += static_cast<std::uint32_t>(std::popcount(marks[word]));
  }
  if (marked < keys.size()) return false;
  for (std::uint32_t k = 0; k < keys.size(); ++k) {
    const std::uint32_t word = keys[k] / 64;
    order[before[word] + static_cast<std::uint32_t>(std::popcount(marks[word] << (63 - keys[k] % 64))) - 1] = k;
  }
  return true;
}

}  // namespace

void RowSorter::order_by_counting(std::span<const std::uint32_t> keys) {
  std::array<std::uint32_t, kShortRow> padded{};
  std::ranges::copy(keys, padded.begin());
  std::array<std::uint32_t, kShortRow> smaller{};
  for (const std::uint32_t key : keys) {
    for (std::size_t k = 0; k < kShortRow; ++k) smaller[k] += key < padded[k] ? 1 : 0;
  }
  std::array<std::uint8_t, kShortRow> equal{};
  for (std::uint32_t k = 0; k < keys.size(); ++k) order_[smaller[k] + equal[smaller[k]]++] = k;
}

bool RowSorter::order_by_bitmap(std::span<const std::uint32_t> keys, unsigned bits) {
  constexpr std::size_t kMaxWordsPerKey = 6;  // With more bitmap words per key, the radix sort is faster.
  const std::size_t words = ((std::size_t{1} << bits) + 63) / 64;
#ifdef __x86_64__
  if (!__builtin_cpu_supports("popcnt")) return false;
#endif
  return words <= std::min(kMaxBitmapWords, kMaxWordsPerKey * keys.size()) && rank_keys_by_bitmap(keys, words, order_);
}

void RowSorter::order_by_radix_sort(std::span<const std::uint32_t> keys, unsigned bits) {
  constexpr unsigned kMostBits = 11;
  const unsigned affordable = std::min(static_cast<unsigned>(std::bit_width(keys.size())) + 1, kMostBits);
  const unsigned passes = (bits + affordable - 1) / affordable;
  const unsigned width = (bits + passes - 1) / passes;
  const std::uint32_t mask = (1U << width) - 1;
  std::array<std::uint32_t, std::size_t{1} << kMostBits> next;
  std::iota(order_.data(), order_.data() + keys.size(), 0U);
  for (unsigned shift = 0; shift < bits; shift += width) {
    std::fill_n(next.begin(), mask + 1, 0U);
    for (const std::uint32_t key : keys) ++next[key >> shift & mask];
    std::exclusive_scan(next.begin(), next.begin() + mask + 1, next.begin(), 0U);
    order_.swap(previous_order_);
    for (const std::uint32_t k : std::span(previous_order_).first(keys.size()))
      order_[next[keys[k] >> shift & mask]++] = k;
  }
}

std::span<std::uint32_t> RowSorter::order(std::span<const std::uint32_t> keys) {
  CONCERTO_CHECK(keys.size() <= std::numeric_limits<std::uint32_t>::max(), "entries fit 32-bit positions");
  if (order_.size() < keys.size()) {
    order_.resize(keys.size());
    previous_order_.resize(keys.size());
  }
  std::uint32_t any = 1;
  for (const std::uint32_t key : keys) any |= key;
  const auto bits = static_cast<unsigned>(std::bit_width(any));
  if (!order_by_bitmap(keys, bits))
    keys.size() <= kShortRow ? order_by_counting(keys) : order_by_radix_sort(keys, bits);
  return std::span(order_).first(keys.size());
}

}  // namespace concerto
