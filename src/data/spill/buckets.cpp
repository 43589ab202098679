// Distributes batches of interactions to buckets. See buckets.hpp.
#include "data/spill/buckets.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "base/check.hpp"
#include "data/spill/id_counts.hpp"

namespace concerto::spill {

EntryIndex max_key_count(RowIndex keys, const KeyCountFunction& count_of) {
  EntryIndex most = 0;
  for (RowIndex key = 0; key < keys; ++key) most = std::max(most, count_of(key));
  return most;
}

std::vector<RowRange> split_key_ranges(RowIndex keys, const KeyCountFunction& count_of, EntryIndex batch) {
  std::vector<RowRange> ranges;
  EntryIndex filled = 0;
  for (RowIndex key = 0; key < keys; ++key) {
    const EntryIndex count = count_of(key);
    if (ranges.empty() || filled + count + 1 > batch) {
      ranges.push_back({key, key});
      filled = 0;
    }
    filled += count + 1;
    ++ranges.back().end;
  }
  return ranges;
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

Buckets::Buckets(std::vector<RowRange> ranges, const KeyCountFunction& count_of, const Workspace& space)
    : space_(&space), ranges_(std::move(ranges)), begins_{0}, file_(space.spill_location()) {
  const std::uint64_t most_groups = std::max<std::uint64_t>(std::uint64_t{1} << 15U, 16 * size());
  while (size() > 0 && ranges_.back().end >> group_bits_ > most_groups) ++group_bits_;
  for (std::uint32_t bucket = 0; bucket < size(); ++bucket) {
    const RowRange keys = ranges_[bucket];
    first_buckets_.resize(((keys.end - 1) >> group_bits_) + 1, bucket);
    begins_.push_back(begins_.back());
    for (RowIndex key = keys.begin; key < keys.end; ++key) begins_.back() += count_of(key);
  }
  ends_.assign(begins_.begin(), begins_.end() - 1);
}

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

void Buckets::add_all(const EntryFile& entries, const std::function<std::vector<RowIndex>(Triples&)>& keys_of) {
  const auto add_batch = [&](EntryIndex begin, EntryIndex end) {
    Triples batch = entries.read(begin, end);
    const std::vector<RowIndex> keys = keys_of(batch);
    return [this, dealt = sort_by_bucket(batch, keys)] {
      add(dealt);
      return true;
    };
  };
  space_->run_batches_ordered(entries.size, add_batch, "grouping the interactions");
}

Triples Buckets::read(std::size_t bucket, EntryIndex begin, EntryIndex end) const {
  space_->throw_if_stopped();
  return file_.read(begins_[bucket] + begin, begins_[bucket] + end);
}

Buckets bucket_by_user(const EntryFile& entries, const Workspace& space) {
  const IdRanks ranks = IdRanks::of_ascending(distinct_ids(entries.users, entries.size, space, {}), space.pool());
  KeyCounts counts(ranks.size());
  counts.count(entries.users, entries.size, ranks, 0, space);
  const KeyCountFunction count_of = [&counts](RowIndex user) { return counts[user]; };
  space.require_user_fits(max_key_count(counts.size(), count_of));
  Buckets buckets(split_key_ranges(counts.size(), count_of, space.batch_size()), count_of, space);
  buckets.add_all(entries, [&](const Triples& batch) {
    std::vector<RowIndex> keys(batch.size());
    std::ranges::transform(batch.users, keys.begin(), [&](std::uint32_t id) { return ranks.rank(id); });
    return keys;
  });
  return buckets;
}

}  // namespace concerto::spill
