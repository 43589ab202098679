// Collects the distinct string ids (labels) of a column. Several threads may insert at once. The labels are returned in
// byte order, so the result does not depend on the order of insertion.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/thread_pool.hpp"

#include "data/labels/label_order.hpp"
#include "data/labels/text_arena.hpp"

namespace concerto::data {

/// Returns the error for a column that has more distinct labels than there can be rows.
[[nodiscard]] Error too_many_labels();

class LabelTable {
 public:
  /// Sets `numbers[k]` to the number of `texts[k]`. Equal texts get equal numbers. The numbers depend on the order of
  /// the calls, and may have gaps. Thread-safe. Throws Error{kBadInput} beyond about `kMaxRows` distinct texts.
  void insert(std::span<const std::string_view> texts, std::uint32_t* numbers);

  /// Returns the texts in ascending byte order, and sets `ranks[number]` to the position of each. Empties the table.
  [[nodiscard]] std::vector<std::string> take_sorted(std::vector<std::uint32_t>& ranks, ThreadPool& pool);

  /// Returns how often `take_sorted` has been called. Each call invalidates all numbers.
  [[nodiscard]] std::uint64_t generation() const noexcept { return generation_; }

  /// Returns an upper estimate of the table's memory, including what `take_sorted` will need.
  [[nodiscard]] std::uint64_t peak_bytes() const noexcept { return peak_bytes_.load(std::memory_order_relaxed); }

 private:
  // The top bits of a text's hash select its shard. The low 32 bits select the slot at which linear probing starts.
  static constexpr unsigned kShardBits = 5;
  static constexpr std::uint32_t kShards = std::uint32_t{1} << kShardBits;

  /// A text of up to 16 bytes is stored in its key, so that a lookup touches one place in memory. `head` and `tail`
  /// then hold its first and last bytes. For a longer text, they hold its hash and its address.
  struct Key {
    std::uint64_t head;
    std::uint64_t tail;
    std::uint32_t size;    // The length of the text plus 1, or 0 for a free slot.
    std::uint32_t number;  // The number of the text within its shard.

    static constexpr std::size_t kLongestInline = 16;

    [[nodiscard]] static Key of(std::string_view text) noexcept;
    [[nodiscard]] bool is_inline() const noexcept { return size <= kLongestInline + 1; }
    [[nodiscard]] std::uint64_t hash() const noexcept;
    /// Returns the text, which may point into `buffer`.
    [[nodiscard]] std::string_view text(std::array<char, kLongestInline>& buffer) const noexcept;
  };
  struct Query {
    Key key;
    std::uint64_t hash;
  };

  class Shard {
   public:
    /// Looks up the queries at `positions`, and inserts those that are new. Returns the increase of `peak_bytes`.
    std::uint64_t insert(const Query* queries, std::span<const std::uint16_t> positions, std::uint32_t shard,
                         std::uint32_t* numbers);
    [[nodiscard]] std::uint32_t size() const noexcept { return size_; }
    /// Removes all texts and returns them unsorted. They stay valid until `clear` is called.
    [[nodiscard]] std::vector<NumberedLabel> take_labels(std::uint32_t shard);
    void clear() noexcept { texts_ = TextArena(); }

    std::mutex mutex;

   private:
    [[nodiscard]] std::size_t home(std::uint64_t hash) const noexcept { return ((hash & 0xffffffffU) * homes_) >> 32U; }
    void make_room(std::size_t more);

    std::vector<Key> slots_;
    std::size_t homes_ = 0;  // The number of usable slots.
    std::uint32_t size_ = 0;
    TextArena texts_;
  };

  std::array<Shard, kShards> shards_;
  std::atomic<std::uint64_t> peak_bytes_ = 0;
  std::uint64_t generation_ = 0;
};

}  // namespace concerto::data
