// Implements an external distribution sort. The keys are counted and divided into ranges of about one batch each, and
// every interaction is written once, to the bucket of its range. Because the counts are known in advance, all buckets
// are stored consecutively in one file.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "data/spill/entry_file.hpp"
#include "data/spill/workspace.hpp"

namespace concerto::spill {

/// A function that returns the number of interactions with a given key.
using KeyCountFunction = std::function<EntryIndex(RowIndex)>;

/// Returns the largest count of any key below `keys`.
[[nodiscard]] EntryIndex max_key_count(RowIndex keys, const KeyCountFunction& count_of);

/// Divides the keys into consecutive ranges. In each range, the number of keys plus the number of interactions is at
/// most `batch`, unless the range is a single key.
[[nodiscard]] std::vector<RowRange> split_key_ranges(RowIndex keys, const KeyCountFunction& count_of, EntryIndex batch);

/// A batch of interactions sorted by bucket, with the end position of each bucket.
struct BucketedEntries {
  Triples entries;
  std::vector<std::uint32_t> ends;

  [[nodiscard]] EntrySpans bucket_entries(std::size_t bucket) const;
};
/// Stably sorts `entries` by bucket. `buckets` holds the bucket of each interaction, which must be less than `count`.
[[nodiscard]] BucketedEntries sort_into_buckets(const Triples& entries, std::vector<std::uint32_t> buckets,
                                                std::size_t count);

class Buckets {
 public:
  /// Creates one bucket for each range of keys. At most `count_of(k)` interactions may be added for key k.
  Buckets(std::vector<RowRange> ranges, const KeyCountFunction& count_of, const Workspace& space);

  /// Sorts `entries` by bucket, given the key of each. May be called from several threads at once.
  [[nodiscard]] BucketedEntries sort_by_bucket(const Triples& entries, std::span<const RowIndex> keys) const;
  /// Writes the result of `sort_by_bucket` to the buckets. Each bucket keeps its interactions in the order in which
  /// they were added.
  void add(const BucketedEntries& batch);
  /// Calls `sort_by_bucket` and `add` for all interactions of a file. `keys_of(batch)` returns their keys. It is called
  /// from several threads, and may modify the batch.
  void add_all(const EntryFile& entries, const std::function<std::vector<RowIndex>(Triples&)>& keys_of);

  [[nodiscard]] std::size_t size() const noexcept { return ranges_.size(); }
  [[nodiscard]] bool has_values() const noexcept { return file_.values.exists(); }
  [[nodiscard]] RowRange keys(std::size_t bucket) const noexcept { return ranges_[bucket]; }
  [[nodiscard]] EntryIndex entries(std::size_t bucket) const noexcept { return ends_[bucket] - begins_[bucket]; }
  [[nodiscard]] Triples read(std::size_t bucket) const { return read(bucket, 0, entries(bucket)); }
  [[nodiscard]] Triples read(std::size_t bucket, EntryIndex begin, EntryIndex end) const;

 private:
  [[nodiscard]] std::uint32_t bucket_of(RowIndex key) const noexcept;

  const Workspace* space_;
  std::vector<RowRange> ranges_;
  unsigned group_bits_ = 0;
  std::vector<std::uint32_t> first_buckets_;  ///< For each group of 2^group_bits_ keys, the bucket of its first key.
  std::vector<EntryIndex> begins_;  ///< The start of each bucket in the file, followed by the end of the last one.
  std::vector<EntryIndex> ends_;
  EntryFile file_;
};

/// Distributes `entries` to buckets so that all interactions of a user are in the same bucket. The buckets are in
/// ascending order of user id. All workers must call this together.
[[nodiscard]] Buckets bucket_by_user(const EntryFile& entries, const Workspace& space);

}  // namespace concerto::spill
