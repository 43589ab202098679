// Counts ids with a few bytes of memory for each, and groups interactions by them with an external distribution sort.
// The keys are counted and divided into ranges of about one batch each, and every interaction is written once, to the
// bucket of its range. Because the counts are known in advance, all buckets are stored consecutively in one file. In
// memory, there is only one bucket, and nothing is counted or copied.
#pragma once

#include <cstdint>
#include <span>
#include <unordered_map>
#include <vector>

#include "data/build/columns.hpp"
#include "data/build/id_ranks.hpp"

namespace concerto::builder {

/// A counter for each key. Most counts are small, so an array holds only the low 16 bits, and a hash map holds the
/// rest.
class KeyCounts {
 public:
  explicit KeyCounts(RowIndex keys = 0) : low_(keys) {}

  void add(RowIndex key, EntryIndex count = 1) {
    const EntryIndex sum = low_[key] + count;
    low_[key] = static_cast<std::uint16_t>(sum);
    if (sum != low_[key]) rest_[key] += sum - low_[key];
  }
  [[nodiscard]] EntryIndex operator[](RowIndex key) const {
    const auto rest = rest_.find(key);
    return low_[key] + (rest == rest_.end() ? 0 : rest->second);
  }
  /// Counts the ids of one side of `entries`. The key of an id is its rank in `ranks`, which must contain it.
  void count(const EntryColumns& entries, Side side, const IdRanks& ranks, const Workspace& space);
  [[nodiscard]] EntryIndex largest() const;
  [[nodiscard]] RowIndex size() const noexcept { return static_cast<RowIndex>(low_.size()); }

 private:
  std::vector<std::uint16_t> low_;
  std::unordered_map<RowIndex, EntryIndex> rest_;
};

/// Returns the distinct ids on one side of `entries`, in ascending order. Temporarily needs up to 12 bytes per id.
[[nodiscard]] std::vector<std::uint32_t> distinct_ids(const EntryColumns& entries, Side side, const Workspace& space);

/// A batch of interactions sorted by bucket, with the end position of each bucket.
struct BucketedEntries {
  Triples entries;
  std::vector<std::uint32_t> ends;

  [[nodiscard]] EntrySpans bucket_entries(std::size_t bucket) const;
};
/// Stably sorts `entries` by bucket. `buckets` holds the bucket of each interaction, which must be less than `count`.
[[nodiscard]] BucketedEntries sort_into_buckets(const Triples& entries, std::vector<std::uint32_t> buckets,
                                                std::size_t count);

/// Interactions grouped into ranges of keys (buckets) of about one batch each. A key is the rank of an id of one side.
class Buckets {
 public:
  /// Creates the buckets for the keys of `counts`. At most `counts[k]` interactions may be added for key k. In each
  /// bucket, the number of keys plus the number of interactions is at most a batch, unless it has a single key.
  Buckets(const KeyCounts& counts, const Workspace& space);
  /// Makes one bucket of all `entries`, whose keys are less than `keys`.
  Buckets(EntryColumns entries, RowIndex keys, const Workspace& space);

  /// Sorts `entries` by bucket, given the key of each. May be called from several threads at once.
  [[nodiscard]] BucketedEntries sort_by_bucket(const Triples& entries, std::span<const RowIndex> keys) const;
  /// Writes the result of `sort_by_bucket` to the buckets. Each bucket keeps its interactions in the order in which
  /// they were added.
  void add(const BucketedEntries& batch);
  /// Adds all `entries`. The key of each is the rank of its id on `side`.
  void add_all(const EntryColumns& entries, Side side, const IdRanks& ranks);

  [[nodiscard]] std::size_t size() const noexcept { return ranges_.size(); }
  /// Returns the most interactions that were counted for any bucket, or a batch if that is more.
  [[nodiscard]] EntryIndex capacity() const noexcept { return capacity_; }
  [[nodiscard]] RowRange keys(std::size_t bucket) const noexcept { return ranges_[bucket]; }
  [[nodiscard]] EntryIndex entries(std::size_t bucket) const noexcept { return ends_[bucket] - begins_[bucket]; }
  /// Returns the interactions of a bucket. This consumes the bucket if the workspace is not spilling.
  [[nodiscard]] Triples take(std::size_t bucket) { return take(bucket, 0, entries(bucket)); }
  [[nodiscard]] Triples take(std::size_t bucket, EntryIndex begin, EntryIndex end);

 private:
  [[nodiscard]] std::uint32_t bucket_of(RowIndex key) const noexcept;

  const Workspace* space_;
  std::vector<RowRange> ranges_;
  EntryIndex capacity_ = space_->batch_size();
  unsigned group_bits_ = 0;
  std::vector<std::uint32_t> first_buckets_;  ///< For each group of 2^group_bits_ keys, the bucket of its first key.
  std::vector<EntryIndex> begins_;  ///< The start of each bucket in the file, followed by the end of the last one.
  std::vector<EntryIndex> ends_;
  EntryColumns file_;
};

/// Distributes each of `sets` to the same buckets, in ascending order of the ids on `side`, whose keys are their
/// `ranks`. If the workspace is not spilling, the interactions are moved out of `sets`. All workers must call this
/// together.
[[nodiscard]] std::vector<Buckets> bucket_by_id(std::span<EntryColumns* const> sets, Side side, const IdRanks& ranks,
                                                const Workspace& space);
/// Distributes one set with any user ids, like `bucket_by_id`.
[[nodiscard]] Buckets bucket_by_user(EntryColumns& entries, const Workspace& space);

}  // namespace concerto::builder
