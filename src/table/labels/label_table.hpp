// The distinct texts among the ids of a whole column. Threads put chunks into it at the same time; what comes out is in
// byte order, so that it depends on the texts alone.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/thread_pool.hpp"
#include "table/labels/label_order.hpp"
#include "table/labels/text_arena.hpp"

namespace concerto::data {

/// The error for a column with more distinct labels than there can be rows.
[[nodiscard]] Error too_many_labels();

class LabelTable {
 public:
  /// numbers[k] becomes the number of texts[k]: equal texts have equal numbers. Which ones depends on the order of
  /// calls, and some are left out. Safe from several threads. Error{kBadInput} beyond about kMaxRows distinct texts.
  void insert(std::span<const std::string_view> texts, std::uint32_t* numbers);

  /// The texts in ascending byte order; `ranks[number]` is the place of each. Empties the table.
  [[nodiscard]] std::vector<std::string> take_sorted(std::vector<std::uint32_t>& ranks, ThreadPool& pool);
  /// Calls `visit(number, text)` for the texts in any order, and empties the table.
  void take_each(const std::function<void(std::uint32_t, std::string_view)>& visit);

  /// Counts how often the table was emptied, which ends the validity of all numbers.
  [[nodiscard]] std::uint64_t generation() const noexcept { return generation_; }

  /// An upper estimate of the memory that the table takes, up to the end of `take_sorted`.
  [[nodiscard]] std::uint64_t peak_bytes() const noexcept { return peak_bytes_.load(std::memory_order_relaxed); }

 private:
  // A text belongs to the shard that the upper half of its hash names, and there to the slot that the lower half names,
  // or else to one behind it.
  static constexpr unsigned kShardBits = 5;
  static constexpr std::uint32_t kShards = std::uint32_t{1} << kShardBits;

  /// A text of up to 16 bytes is its own key, so that a lookup touches one place in memory. The words then hold its
  /// first and its last bytes. For a longer text, they hold its hash and its address.
  struct Key {
    std::uint64_t head;
    std::uint64_t tail;
    std::uint32_t size;    // of the text plus 1, or 0 for a free slot
    std::uint32_t number;  // within the shard

    static constexpr std::size_t kLongestInline = 16;

    [[nodiscard]] static Key of(std::string_view text) noexcept;
    [[nodiscard]] bool is_inline() const noexcept { return size <= kLongestInline + 1; }
    [[nodiscard]] std::uint64_t hash() const noexcept;
    /// The result may lie in `buffer`.
    [[nodiscard]] std::string_view text(std::array<char, kLongestInline>& buffer) const noexcept;
  };
  struct Query {
    Key key;
    std::uint64_t hash;
  };

  class Shard {
   public:
    /// Looks up the queries at `positions`. Returns what the new texts add to `peak_bytes`.
    std::uint64_t insert(const Query* queries, std::span<const std::uint16_t> positions, std::uint32_t shard,
                         std::uint32_t* numbers);
    [[nodiscard]] std::uint32_t size() const noexcept { return size_; }
    /// The texts in no order. Leaves them to the caller until `clear`.
    [[nodiscard]] std::vector<NumberedLabel> take_labels(std::uint32_t shard);
    void clear() noexcept { texts_ = TextArena(); }

    std::mutex mutex;

   private:
    [[nodiscard]] std::size_t home(std::uint64_t hash) const noexcept { return ((hash & 0xffffffffU) * homes_) >> 32U; }
    void make_room(std::size_t more);

    std::vector<Key> slots_;
    std::size_t homes_ = 0;  // The number of slots.
    std::uint32_t size_ = 0;
    TextArena texts_;
  };

  void clear() noexcept;

  std::array<Shard, kShards> shards_;
  std::atomic<std::uint64_t> peak_bytes_ = 0;
  std::uint64_t generation_ = 0;
};

}  // namespace concerto::data
