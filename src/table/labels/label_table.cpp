// A hash table in shards, each with a lock of its own, so that threads rarely meet. What a chunk brings is sorted by
// shard first: a lock is taken once for many texts, and the memory that they need is asked for before any is looked at.
#include "table/labels/label_table.hpp"

#include <algorithm>
#include <bit>
#include <cstring>
#include <memory>
#include <utility>

#define XXH_INLINE_ALL  // NOLINT: what the header wants; a call costs as much as hashing an id
#include <numeric>

#include <xxhash.h>

#include "concerto/base/error.hpp"
#include "concerto/base/ids.hpp"

#include "base/system/large_array.hpp"

namespace concerto::data {

Error too_many_labels() {
  return {ErrorCode::kBadInput, "the data has more than 4 billion distinct ids"};
}

inline LabelTable::Key LabelTable::Key::of(std::string_view text) noexcept {
  Key key{0, 0, static_cast<std::uint32_t>(text.size() + 1), 0};
  const auto take_ends = [&](auto word) {
    std::memcpy(&word, text.data(), sizeof(word));
    key.head = word;
    std::memcpy(&word, text.data() + text.size() - sizeof(word), sizeof(word));
    key.tail = word;
  };
  if (!key.is_inline()) {
    key.head = XXH3_64bits(text.data(), text.size());
    key.tail = std::bit_cast<std::uint64_t>(text.data());
  } else if (text.size() >= 8) {
    take_ends(std::uint64_t{});
  } else if (text.size() >= 4) {
    take_ends(std::uint32_t{});
  } else if (text.size() >= 2) {
    take_ends(std::uint16_t{});
  } else if (!text.empty()) {
    take_ends(std::uint8_t{});
  }
  return key;
}

inline std::uint64_t LabelTable::Key::hash() const noexcept {
  const std::array words{head, tail};
  return is_inline() ? XXH3_64bits(words.data(), sizeof(words)) : head;
}

inline std::string_view LabelTable::Key::text(std::array<char, kLongestInline>& buffer) const noexcept {
  const std::size_t length = size - 1;
  if (!is_inline()) return {std::bit_cast<const char*>(tail), length};
  const std::size_t width = std::min(std::bit_floor(length), sizeof(tail));
  std::memcpy(buffer.data(), &head, sizeof(head));
  std::memcpy(buffer.data() + length - width, &tail, sizeof(tail));
  return {buffer.data(), length};
}

void LabelTable::insert(std::span<const std::string_view> texts, std::uint32_t* numbers) {
  constexpr std::size_t kMostQueries = 8192;  // They stay in the cache.
  const auto queries = std::make_unique_for_overwrite<Query[]>(std::min(texts.size(), kMostQueries));
  std::vector<std::uint16_t> positions(std::min(texts.size(), kMostQueries));
  const auto shard_of = [&](std::size_t k) { return queries[k].hash >> (64 - kShardBits); };
  for (std::size_t first = 0; first < texts.size(); first += kMostQueries) {
    const auto count = static_cast<std::uint16_t>(std::min(texts.size() - first, kMostQueries));
    std::array<std::uint32_t, kShards + 2> begins{};
    for (std::size_t k = 0; k < count; ++k) {
      const Key key = Key::of(texts[first + k]);
      queries[k] = {key, key.hash()};
      ++begins[shard_of(k) + 2];
    }
    std::partial_sum(begins.begin(), begins.end(), begins.begin());
    for (std::uint16_t k = 0; k < count; ++k) positions[begins[shard_of(k) + 1]++] = k;

    // A shard that another thread holds is put off until the second round.
    std::array<bool, kShards> is_done{};
    std::uint64_t added = 0;
    for (std::uint32_t turn = 0; turn < 2 * kShards; ++turn) {
      const std::uint32_t shard = turn % kShards;
      if (is_done[shard] || begins[shard] == begins[shard + 1]) continue;
      std::unique_lock lock(shards_[shard].mutex, std::try_to_lock);
      if (!lock && turn < kShards) continue;
      if (!lock) lock.lock();
      added += shards_[shard].insert(
          queries.get(), std::span(positions).first(begins[shard + 1]).subspan(begins[shard]), shard, numbers + first);
      is_done[shard] = true;
    }
    peak_bytes_.fetch_add(added, std::memory_order_relaxed);
  }
}

std::uint64_t LabelTable::Shard::insert(const Query* queries, std::span<const std::uint16_t> positions,
                                        std::uint32_t shard, std::uint32_t* numbers) {
  // A label has slots, two records for sorting and a string. Its text is in that string and in a half-empty arena.
  constexpr std::uint64_t kBytesOfLabel = 96;
  make_room(positions.size());
  const auto probe = [this](const Query& query, const auto& has_same_tail) -> Key& {
    for (std::size_t place = home(query.hash);; place = place + 1 == homes_ ? 0 : place + 1) {
      Key& slot = slots_[place];
      if ((slot.head == query.key.head && slot.size == query.key.size && has_same_tail(slot)) || slot.size == 0)
        return slot;
    }
  };
  // The slot of a query is fetched two steps ahead, and the text of a long key one step ahead.
  constexpr std::ptrdiff_t kStep = 8;
  const auto query_at = [&](std::ptrdiff_t turn) -> const Query& {
    return queries[positions[std::min(turn, std::ssize(positions) - 1)]];
  };
  std::uint64_t added = 0;
  std::array<char, Key::kLongestInline> unused{};
  for (std::ptrdiff_t turn = -2 * kStep; turn < std::ssize(positions); ++turn) {
    const Key* const later = &slots_[home(query_at(turn + 2 * kStep).hash)];
    __builtin_prefetch(later);
    __builtin_prefetch(&later[2].head);
    if (turn < 0) continue;
    if (const Query& soon = query_at(turn + kStep); !soon.key.is_inline()) {
      const Key& found = probe(soon, [](const Key&) { return true; });
      __builtin_prefetch(std::bit_cast<const char*>(found.tail));
      __builtin_prefetch(std::bit_cast<const char*>(found.tail + found.size));
    }
    const std::uint16_t k = positions[turn];
    const Key& key = queries[k].key;
    Key& slot = probe(queries[k], [&](const Key& other) {
      return key.is_inline() ? other.tail == key.tail : other.text(unused) == key.text(unused);
    });
    if (slot.size == 0) {
      if (size_ >= kMaxRows / kShards) throw too_many_labels();
      const std::uint64_t tail =
          key.is_inline() ? key.tail
                          : std::bit_cast<std::uint64_t>(label_text(store_label(key.text(unused), texts_)).data());
      slot = {key.head, tail, key.size, size_++};
      added += kBytesOfLabel + std::uint64_t{3} * (key.size - 1);
    }
    numbers[k] = slot.number * kShards + shard;
  }
  return added;
}

// A large table has between half and three quarters of its slots taken. A small one has fewer, which avoids collisions.
// As the hash orders the slots, a larger table is filled from one end to the other.
void LabelTable::Shard::make_room(std::size_t more) {
  constexpr std::size_t kSpareLabels = 1024;
  const std::size_t labels = size_ + more + std::min<std::size_t>(size_, kSpareLabels);
  if (4 * labels <= 3 * homes_) return;
  std::vector<Key> before = large_array<Key>(2 * labels + 2);  // The last two are only prefetched.
  before.swap(slots_);
  homes_ = 2 * labels;
  for (const Key& slot : before) {
    if (slot.size == 0) continue;
    std::size_t place = home(slot.hash());
    while (slots_[place].size != 0) place = place + 1 == homes_ ? 0 : place + 1;
    slots_[place] = slot;
  }
}

std::vector<NumberedLabel> LabelTable::Shard::take_labels(std::uint32_t shard) {
  std::vector<NumberedLabel> labels;
  labels.reserve(size_);
  std::array<char, Key::kLongestInline> buffer{};
  for (const Key& slot : slots_) {
    if (slot.size == 0) continue;
    const std::string_view text = slot.text(buffer);
    labels.push_back({slot.is_inline() ? store_label(text, texts_) : text.data() - sizeof(std::uint32_t),
                      slot.number * kShards + shard, 0});
  }
  std::vector<Key>().swap(slots_);
  homes_ = size_ = 0;
  return labels;
}

std::vector<std::string> LabelTable::take_sorted(std::vector<std::uint32_t>& ranks, ThreadPool& pool) {
  std::uint32_t most = 0;
  for (const Shard& shard : shards_) most = std::max(most, shard.size());
  ranks = large_array<std::uint32_t>(std::size_t{most} * kShards);
  std::vector<std::vector<NumberedLabel>> labels(kShards);
  pool.parallel_for(kShards, 1, [&](std::size_t shard, std::size_t, unsigned) {
    labels[shard] = shards_[shard].take_labels(static_cast<std::uint32_t>(shard));
  });
  std::vector<std::string> sorted = sort_labels(std::move(labels), ranks, pool);
  clear();
  return sorted;
}

void LabelTable::take_each(const std::function<void(std::uint32_t, std::string_view)>& visit) {
  for (std::uint32_t shard = 0; shard < kShards; ++shard) {
    for (const NumberedLabel& one : shards_[shard].take_labels(shard)) visit(one.number, label_text(one.label));
  }
  clear();
}

void LabelTable::clear() noexcept {
  for (Shard& shard : shards_) shard.clear();
  peak_bytes_ = 0;
  ++generation_;
}

}  // namespace concerto::data
