// Distinct ids by bit set where they are dense, by sorting pieces where they are not.
#include "data/build/id_ranks.hpp"

#include <algorithm>
#include <atomic>
#include <bit>
#include <mutex>
#include <utility>

namespace concerto {
namespace {

constexpr std::size_t kPiece = std::size_t{1} << 18;
constexpr std::uint32_t kSmallId = std::uint32_t{1} << 26;

/// Bits for every id up to `largest` are worth it where they stay small beside the ids themselves or in absolute terms.
[[nodiscard]] bool are_dense(std::uint32_t largest, std::size_t count) {
  return largest < kSmallId || largest / 8 < count;
}

[[nodiscard]] std::vector<std::uint32_t> sorted_distinct(std::span<const std::uint32_t> ids, ThreadPool& pool) {
  std::vector<std::uint32_t> all;
  std::mutex mutex;
  pool.parallel_for(ids.size(), 4 * kPiece, [&](std::size_t begin, std::size_t end, unsigned) {
    std::vector<std::uint32_t> piece(ids.begin() + begin, ids.begin() + end);
    sort_distinct(piece);
    const std::lock_guard lock(mutex);
    all.insert(all.end(), piece.begin(), piece.end());
  });
  sort_distinct(all);
  all.shrink_to_fit();
  return all;
}

[[nodiscard]] std::uint32_t largest_id(std::span<const std::uint32_t> ids, ThreadPool& pool) {
  std::vector<std::uint32_t> of_threads(pool.size());
  pool.parallel_for(ids.size(), kPiece, [&](std::size_t begin, std::size_t end, unsigned thread) {
    std::uint32_t largest = of_threads[thread];
    for (const std::uint32_t id : ids.subspan(begin, end - begin)) largest = std::max(largest, id);
    of_threads[thread] = largest;
  });
  return std::ranges::max(of_threads);
}

}  // namespace

IdRanks IdRanks::of_range(RowRange ids) {
  IdRanks ranks;
  ranks.first_ = ids.begin;
  ranks.size_ = ids.size();
  return ranks;
}

std::uint64_t IdRanks::most_bytes_of_bits(std::uint32_t largest) noexcept {
  return std::min(largest, kSmallId) / 64 * (sizeof(std::uint64_t) + sizeof(RowIndex));
}

IdRanks IdRanks::of(std::span<const std::uint32_t> ids, ThreadPool& pool) {
  IdRanks ranks;
  if (ids.empty()) return ranks;
  const std::uint32_t largest = largest_id(ids, pool);
  if (!are_dense(largest, ids.size())) {
    ranks.form_ = Form::kSorted;
    ranks.sorted_ = sorted_distinct(ids, pool);
    ranks.size_ = static_cast<RowIndex>(ranks.sorted_.size());
    return ranks;
  }
  ranks.form_ = Form::kBits;
  ranks.words_.resize(std::size_t{largest} / 64 + 1);
  pool.parallel_for(ids.size(), kPiece, [&](std::size_t begin, std::size_t end, unsigned) {
    for (const std::uint32_t id : ids.subspan(begin, end - begin)) {
      const std::atomic_ref<std::uint64_t> word(ranks.words_[id / 64]);
      const std::uint64_t bit = std::uint64_t{1} << (id % 64);
      // Most ids have been seen before: look before writing, so that the cache line stays shared.
      if ((word.load(std::memory_order_relaxed) & bit) == 0) word.fetch_or(bit, std::memory_order_relaxed);
    }
  });
  ranks.before_.resize(ranks.words_.size());
  for (std::size_t word = 0; word < ranks.words_.size(); ++word) {
    ranks.before_[word] = ranks.size_;
    ranks.size_ += count_bits(ranks.words_[word]);
  }
  return ranks;
}

IdRanks IdRanks::of_ascending(std::vector<std::uint32_t> ids, ThreadPool& pool) {
  const auto count = static_cast<RowIndex>(ids.size());
  if (ids.empty()) return {};
  if (ids.back() - ids.front() == count - 1) return of_range({ids.front(), ids.front() + count});
  if (are_dense(ids.back(), count)) return of(ids, pool);
  IdRanks ranks;
  ranks.form_ = Form::kSorted;
  ranks.size_ = count;
  ranks.sorted_ = std::move(ids);
  return ranks;
}

RowIndex IdRanks::sorted_rank(std::uint32_t id) const noexcept {
  const auto place = std::ranges::lower_bound(sorted_, id);
  return place != sorted_.end() && *place == id ? static_cast<RowIndex>(place - sorted_.begin()) : kNoRow;
}

std::vector<std::uint32_t> IdRanks::ids() const {
  if (form_ == Form::kSorted) return sorted_;
  std::vector<std::uint32_t> result;
  result.reserve(size_);
  if (form_ == Form::kAll) {
    for (RowIndex rank = 0; rank < size_; ++rank) result.push_back(first_ + rank);
    return result;
  }
  for (std::size_t word = 0; word < words_.size(); ++word) {
    for (std::uint64_t bits = words_[word]; bits != 0; bits &= bits - 1) {
      result.push_back(static_cast<std::uint32_t>(word * 64 + static_cast<unsigned>(std::countr_zero(bits))));
    }
  }
  return result;
}

}  // namespace concerto
