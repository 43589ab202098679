// See buckets.hpp. To find the distinct ids, small ones are marked in a bit set, and larger ones are sorted and merged.
#include "data/build/buckets.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <iterator>
#include <mutex>
#include <numeric>
#include <shared_mutex>
#include <utility>

#include "base/check.hpp"

namespace concerto::builder {
namespace {

using AscendingIds = std::vector<std::uint32_t>;

AscendingIds union_of_ids(const AscendingIds& known, const AscendingIds& more) {
  AscendingIds both;
  both.reserve(known.size() + more.size());
  std::ranges::set_union(known, more, std::back_inserter(both));
  return both;
}

/// Collects the distinct ids that are too large for the bit set.
class HighIds {
 public:
  /// Sorts `ids`, and removes duplicates and most of the ids that have already been added. Several threads may call
  /// this at once.
  void remove_known(std::vector<std::uint32_t>& ids) const {
    sort_distinct(ids);
    const std::shared_lock lock(mutex_);
    std::erase_if(ids, [this](std::uint32_t id) { return std::ranges::binary_search(known_, id); });
  }

  void add(const AscendingIds& ids) {
    pending_ = union_of_ids(pending_, ids);
    if (pending_.size() > known_.size() / 4) merge_pending();  // This amortizes the cost of merging.
  }

  [[nodiscard]] AscendingIds take_all() {
    merge_pending();
    return std::move(known_);
  }

 private:
  void merge_pending() {
    AscendingIds both = union_of_ids(known_, std::exchange(pending_, {}));
    const std::scoped_lock lock(mutex_);
    known_.swap(both);
  }

  mutable std::shared_mutex mutex_;
  AscendingIds known_;
  AscendingIds pending_;
};

}  // namespace

std::vector<std::uint32_t> distinct_ids(const EntryColumns& entries, Side side, const Workspace& space) {
  if (!space.is_spilling()) return IdRanks::of(entries.ids(side).in_memory(), space.pool()).ids();
  const std::uint64_t most_bits = std::max(std::uint64_t{1} << 26U, 16 * space.ids());
  std::vector<std::uint64_t> low;
  HighIds high_ids;
  space.run_batches_ordered(entries.size, [&](EntryIndex begin, EntryIndex end, ThreadPool& /*pool*/) {
    std::vector<std::uint32_t> ids = entries.ids(side).read(begin, end);
    ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
    const auto beyond = std::ranges::partition(ids, [most_bits](std::uint32_t id) { return id < most_bits; });
    std::vector<std::uint32_t> others(beyond.begin(), beyond.end());
    ids.erase(beyond.begin(), beyond.end());
    high_ids.remove_known(others);
    return [&, ids = std::move(ids), others = std::move(others)] {
      for (const std::uint32_t id : ids) {
        if (id / 64 >= low.size()) low.resize(id / 64 + 1);
        low[id / 64] |= std::uint64_t{1} << (id % 64);
      }
      high_ids.add(others);
      return true;
    };
  });
  const AscendingIds high = high_ids.take_all();
  std::size_t count = high.size();
  for (const std::uint64_t bits : low) count += static_cast<std::size_t>(std::popcount(bits));
  std::vector<std::uint32_t> all;
  all.reserve(count);
  for (std::size_t word = 0; word < low.size(); ++word) {
    for (std::uint64_t bits = low[word]; bits != 0; bits &= bits - 1) {
      all.push_back(static_cast<std::uint32_t>(word * 64 + static_cast<unsigned>(std::countr_zero(bits))));
    }
  }
  all.insert(all.end(), high.begin(), high.end());
  return all;
}

void KeyCounts::count(const EntryColumns& entries, Side side, const IdRanks& ranks, const Workspace& space) {
  space.run_batches_ordered(entries.size, [&](EntryIndex begin, EntryIndex end, ThreadPool& /*pool*/) {
    std::vector<std::uint32_t> keys = entries.ids(side).read(begin, end);
    for (std::uint32_t& id : keys) id = ranks.rank(id);
    return [this, keys = std::move(keys)] {
      for (const RowIndex key : keys) add(key);
      return true;
    };
  });
}

EntryIndex KeyCounts::largest() const {
  EntryIndex most = 0;
  for (RowIndex key = 0; key < size(); ++key) most = std::max(most, (*this)[key]);
  return most;
}

EntrySpans BucketedEntries::bucket_entries(std::size_t bucket) const {
  const std::size_t first = bucket > 0 ? ends[bucket - 1] : 0;
  const auto slice = [&](const auto& column) {  // The slice of an absent column is empty.
    return column.empty() ? std::span(column) : std::span(column).subspan(first, ends[bucket] - first);
  };
  return {slice(entries.users), slice(entries.items), slice(entries.values), slice(entries.times)};
}

BucketedEntries sort_into_buckets(const Triples& entries, std::vector<std::uint32_t> buckets, std::size_t count) {
  std::vector<std::uint32_t> next(count);
  for (const std::uint32_t bucket : buckets) ++next[bucket];
  std::exclusive_scan(next.begin(), next.end(), next.begin(), 0U);
  std::vector<std::uint32_t> places = std::move(buckets);
  for (std::uint32_t& place : places) place = next[place]++;
  const auto in_order = [&places]<class T>(const std::vector<T>& numbers) {
    std::vector<T> sorted(numbers.size());
    for (std::size_t i = 0; i < numbers.size(); ++i) sorted[places[i]] = numbers[i];
    return sorted;
  };
  return {{in_order(entries.users), in_order(entries.items), in_order(entries.values), in_order(entries.times)},
          std::move(next)};
}

Buckets::Buckets(const KeyCounts& counts, const Workspace& space) : space_(&space), file_(space) {
  EntryIndex total = 0;
  for (RowIndex key = 0; key < counts.size(); ++key) {
    const EntryIndex count = counts[key];
    if (key == 0 || total - begins_.back() + ranges_.back().size() + count >= space.batch_size()) {
      ranges_.push_back({key, key});
      begins_.push_back(total);
    }
    total += count;
    capacity_ = std::max(capacity_, count);
    ++ranges_.back().end;
  }
  ends_ = begins_;
  begins_.push_back(total);
  while (counts.size() >> group_bits_ > std::max<std::uint64_t>(std::uint64_t{1} << 15U, 16 * size())) ++group_bits_;
  for (std::uint32_t bucket = 0; bucket < size(); ++bucket)
    first_buckets_.resize(((ranges_[bucket].end - 1) >> group_bits_) + 1, bucket);
}

Buckets::Buckets(EntryColumns entries, RowIndex keys, const Workspace& space)
    : space_(&space), ranges_{{0, keys}}, begins_{0}, ends_{entries.size}, file_(std::move(entries)) {}

std::uint32_t Buckets::bucket_of(RowIndex key) const noexcept {
  std::uint32_t bucket = first_buckets_[key >> group_bits_];
  while (key >= ranges_[bucket].end) ++bucket;
  return bucket;
}

BucketedEntries Buckets::sort_by_bucket(const Triples& entries, std::span<const RowIndex> keys) const {
  std::vector<std::uint32_t> buckets(keys.size());
  std::ranges::transform(keys, buckets.begin(), [this](RowIndex key) { return bucket_of(key); });
  return sort_into_buckets(entries, std::move(buckets), size());
}

void Buckets::add(const BucketedEntries& batch) {
  for (std::size_t bucket = 0; bucket < size(); ++bucket) {
    const EntrySpans own = batch.bucket_entries(bucket);
    CONCERTO_CHECK(ends_[bucket] + own.items.size() <= begins_[bucket + 1], "a bucket gets no more than was counted");
    file_.write(std::exchange(ends_[bucket], ends_[bucket] + own.items.size()), own);
  }
}

void Buckets::add_all(const EntryColumns& entries, Side side, const IdRanks& ranks) {
  const auto add_batch = [&](EntryIndex begin, EntryIndex end, ThreadPool& /*pool*/) {
    const Triples batch = entries.read(begin, end);
    std::vector<RowIndex> keys = side == Side::kUsers ? batch.users : batch.items;
    for (RowIndex& key : keys) key = ranks.rank(key);
    return [this, dealt = sort_by_bucket(batch, keys)] {
      add(dealt);
      return true;
    };
  };
  space_->run_batches_ordered(entries.size, add_batch, "grouping the interactions");
}

Triples Buckets::take(std::size_t bucket, EntryIndex begin, EntryIndex end) {
  space_->throw_if_stopped();
  return file_.take(begins_[bucket] + begin, begins_[bucket] + end);
}

std::vector<Buckets> bucket_by_id(std::span<EntryColumns* const> sets, Side side, const IdRanks& ranks,
                                  const Workspace& space) {
  std::vector<Buckets> buckets;
  if (!space.is_spilling()) {
    for (EntryColumns* set : sets) buckets.emplace_back(std::exchange(*set, EntryColumns(space)), ranks.size(), space);
    return buckets;
  }
  KeyCounts counts(ranks.size());  // The room that a set leaves unused is a hole in its files.
  for (const EntryColumns* set : sets) counts.count(*set, side, ranks, space);
  if (side == Side::kUsers) space.require_user_fits(counts.largest());
  for (const EntryColumns* set : sets) buckets.emplace_back(counts, space).add_all(*set, side, ranks);
  return buckets;
}

Buckets bucket_by_user(EntryColumns& entries, const Workspace& space) {
  const IdRanks users =
      space.is_spilling() ? IdRanks::of_ascending(distinct_ids(entries, Side::kUsers, space), space.pool()) : IdRanks();
  return std::move(bucket_by_id(std::array{&entries}, Side::kUsers, users, space).front());
}

}  // namespace concerto::builder
