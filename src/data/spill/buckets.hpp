// Sorting on a disk by distribution: keys are counted, cut into ranges of a batch each, and every entry is written once
// to the bucket of its range. As counts are known, buckets lie one behind the other in one file.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "data/spill/entry_file.hpp"
#include "data/spill/workspace.hpp"

namespace concerto::spill {

/// Returns the number of entries of a key.
using CountOf = std::function<EntryIndex(RowIndex)>;

/// The largest count of any key.
[[nodiscard]] EntryIndex most_entries(RowIndex keys, const CountOf& count_of);

/// Ranges that cover all keys, each a single key or with at most `batch` keys and entries together.
[[nodiscard]] std::vector<RowRange> cut_keys(RowIndex keys, const CountOf& count_of, EntryIndex batch);

/// A batch in the order of buckets, and where each bucket's part of it ends.
struct DealtEntries {
  Triples entries;
  std::vector<std::uint32_t> ends;

  [[nodiscard]] EntrySpans of(std::size_t bucket) const;
};
/// `buckets` has a number below `count` for each entry. The entries of a bucket keep their order.
[[nodiscard]] DealtEntries deal_entries(const Triples& entries, std::vector<std::uint32_t> buckets, std::size_t count);

class Buckets {
 public:
  /// Key k will have at most count_of(k) entries.
  Buckets(std::vector<RowRange> ranges, const CountOf& count_of, const Workspace& space);

  /// `keys`: one for each entry. From several threads.
  [[nodiscard]] DealtEntries deal(const Triples& entries, std::span<const RowIndex> keys) const;
  /// Entries of a bucket stay in the order in which they are added.
  void add(const DealtEntries& batch);
  /// Both for a whole file. `keys_of(batch)` is called from several threads, and may change the batch.
  void add_all(const EntryFile& entries, const std::function<std::vector<RowIndex>(Triples&)>& keys_of);

  [[nodiscard]] std::size_t size() const noexcept { return ranges_.size(); }
  [[nodiscard]] bool has_values() const noexcept { return file_.values.is_there(); }
  [[nodiscard]] RowRange keys(std::size_t bucket) const noexcept { return ranges_[bucket]; }
  [[nodiscard]] EntryIndex entries(std::size_t bucket) const noexcept { return ends_[bucket] - begins_[bucket]; }
  [[nodiscard]] Triples read(std::size_t bucket) const { return read(bucket, 0, entries(bucket)); }
  [[nodiscard]] Triples read(std::size_t bucket, EntryIndex begin, EntryIndex end) const;

 private:
  [[nodiscard]] std::uint32_t bucket_of(RowIndex key) const noexcept;

  const Workspace* space_;
  std::vector<RowRange> ranges_;
  unsigned group_bits_ = 0;
  std::vector<std::uint32_t> first_buckets_;  ///< for each group of 2^group_bits_ keys, the bucket of its first key
  std::vector<EntryIndex> begins_;            ///< of the buckets in the file, and of the end
  std::vector<EntryIndex> ends_;
  EntryFile file_;
};

/// All entries of a user in one bucket, buckets in the order of the file's ids. All members call this together.
[[nodiscard]] Buckets gather_users(const EntryFile& entries, const Workspace& space);

}  // namespace concerto::spill
