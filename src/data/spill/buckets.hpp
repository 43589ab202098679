// Sorting on a disk by distribution: keys are counted, cut into ranges of a batch each, and every entry is written once
// to the bucket of its range. As counts are known, buckets lie one behind the other in one file. The members of a team
// own the buckets in turn, and send each entry to its owner.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "concerto/base/check.hpp"

#include "data/spill/entry_file.hpp"
#include "data/spill/workspace.hpp"

namespace concerto::spill {

/// Returns the number of entries of a key.
using CountOf = std::function<EntryIndex(RowIndex)>;

/// The largest count of any key.
[[nodiscard]] EntryIndex most_entries(RowIndex keys, const CountOf& count_of);

/// Ranges that cover all keys, each a single key or with at most `batch` keys and entries together.
[[nodiscard]] std::vector<RowRange> cut_keys(RowIndex keys, const CountOf& count_of, EntryIndex batch);

class Buckets {
 public:
  /// The order within a bucket of the entries that different members add.
  enum class Order : std::uint8_t { kByMember, kByCall };
  /// Key k will have at most count_of(k) entries.
  Buckets(std::vector<RowRange> ranges, const CountOf& count_of, const Workspace& space,
          Order order = Order::kByMember);

  /// A batch in the order of buckets, and where each bucket's part of it ends.
  struct Dealt {
    Triples entries;
    std::vector<std::uint32_t> ends;
  };
  /// `keys`: one for each entry. From several threads.
  [[nodiscard]] Dealt deal(const Triples& entries, std::span<const RowIndex> keys) const;
  /// Entries of a bucket stay in the order in which they are added. All members call this equally often.
  void add(const Dealt& batch);
  /// Both for a whole file. `keys_of(batch, pool)` is called from several threads, and may change the batch.
  void add_all(const EntryFile& entries, const std::function<std::vector<RowIndex>(Triples&, ThreadPool&)>& keys_of);

  [[nodiscard]] std::size_t size() const noexcept { return ranges_.size(); }
  /// In each round, every member has one bucket, except that some may have none in the last.
  [[nodiscard]] std::size_t rounds() const noexcept { return (size() + members_ - 1) / members_; }
  [[nodiscard]] std::size_t own(std::size_t round) const noexcept { return round * members_ + space_->team().index(); }
  [[nodiscard]] bool has_values() const { return space_->team().any(file_.values.is_there()); }
  /// A bucket beyond the last one is empty. This member must own the buckets whose entries it asks for.
  [[nodiscard]] RowRange keys(std::size_t bucket) const noexcept {
    return bucket < size() ? ranges_[bucket] : RowRange{};
  }
  [[nodiscard]] EntryIndex entries(std::size_t bucket) const noexcept;
  [[nodiscard]] Triples read(std::size_t bucket) const;
  /// Needs Order::kByCall.
  [[nodiscard]] Triples read(std::size_t bucket, EntryIndex begin, EntryIndex end) const;

 private:
  [[nodiscard]] std::uint32_t bucket_of(RowIndex key) const noexcept;
  [[nodiscard]] std::size_t region_of(std::size_t bucket, std::size_t sender) const noexcept {
    CONCERTO_CHECK(members_ > 0 && regions_ > 0, "a team has members");
    return bucket / members_ * regions_ + sender % regions_;
  }
  void write(std::size_t region, const Triples& entries, std::size_t first, std::size_t count);

  const Workspace* space_;
  std::vector<RowRange> ranges_;
  std::size_t members_;
  /// Each of the regions of a bucket has room for all of its entries. What stays empty takes no disk space.
  std::size_t regions_;
  unsigned group_bits_ = 0;
  std::vector<std::uint32_t> first_buckets_;  ///< for each group of 2^group_bits_ keys, the bucket of its first key
  std::vector<EntryIndex> begins_;            ///< of the regions in the file, and of the end
  std::vector<EntryIndex> ends_;
  EntryFile file_;
};

/// All entries of a user in one bucket, buckets in the order of the file's ids.
[[nodiscard]] Buckets gather_users(const EntryFile& entries, const Workspace& space);

}  // namespace concerto::spill
