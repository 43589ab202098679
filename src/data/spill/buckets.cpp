// Counting ids, and dealing batches to buckets (see buckets.hpp).
#include "data/spill/buckets.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "concerto/base/check.hpp"

#include "data/dataset/id_ranks.hpp"

namespace concerto::spill {
namespace {

/// A census with more ids, which are sorted.
Census with_ids(const Census& before, std::span<const std::uint32_t> more) {
  Census after;
  after.ids.reserve(before.ids.size() + more.size());
  after.counts.reserve(after.ids.capacity());
  const auto add = [&after](std::uint32_t id, EntryIndex count) {
    if (after.ids.empty() || after.ids.back() != id) {
      after.ids.push_back(id);
      after.counts.push_back(0);
    }
    after.counts.back() += count;
  };
  std::size_t next = 0;
  for (const std::uint32_t id : more) {
    for (; next < before.ids.size() && before.ids[next] <= id; ++next) add(before.ids[next], before.counts[next]);
    add(id, 1);
  }
  for (; next < before.ids.size(); ++next) add(before.ids[next], before.counts[next]);
  return after;
}

}  // namespace

// Low ids have a counter each, in a part of the memory of a batch; the others are sorted.
Census take_census(const Column<std::uint32_t>& column, EntryIndex entries, const Workspace& space) {
  std::vector<EntryIndex> low(4 * std::min(space.batch(), entries));
  Census high;
  space.for_each_batch(entries, [&](EntryIndex begin, EntryIndex end) {
    std::vector<std::uint32_t> ids = column.read(begin, end);
    std::size_t others = 0;
    for (const std::uint32_t id : ids) {
      if (id < low.size()) {
        ++low[id];
      } else {
        ids[others++] = id;
      }
    }
    ids.resize(others);
    std::ranges::sort(ids);
    if (others > 0) high = with_ids(high, ids);
  });
  Census all;
  all.ids.reserve(low.size() - static_cast<std::size_t>(std::ranges::count(low, EntryIndex{0})) + high.ids.size());
  all.counts.reserve(all.ids.capacity());
  for (std::size_t id = 0; id < low.size(); ++id) {
    if (low[id] == 0) continue;
    all.ids.push_back(static_cast<std::uint32_t>(id));
    all.counts.push_back(low[id]);
  }
  all.ids.insert(all.ids.end(), high.ids.begin(), high.ids.end());
  all.counts.insert(all.counts.end(), high.counts.begin(), high.counts.end());
  return all;
}

std::vector<RowRange> cut_keys(std::span<const EntryIndex> counts, EntryIndex batch) {
  std::vector<RowRange> ranges;
  EntryIndex filled = 0;
  for (RowIndex key = 0; key < counts.size(); ++key) {
    if (ranges.empty() || filled + counts[key] + 1 > batch) {
      ranges.push_back({key, key});
      filled = 0;
    }
    filled += counts[key] + 1;
    ++ranges.back().end;
  }
  return ranges;
}

Buckets::Buckets(std::vector<RowRange> ranges, std::span<const EntryIndex> counts, const Workspace& space)
    : space_(&space), ranges_(std::move(ranges)), bucket_of_(counts.size()), begins_(size() + 1), file_(space.place()) {
  for (std::uint32_t bucket = 0; bucket < size(); ++bucket) {
    begins_[bucket + 1] = begins_[bucket];
    for (RowIndex key = ranges_[bucket].begin; key < ranges_[bucket].end; ++key) {
      bucket_of_[key] = bucket;
      begins_[bucket + 1] += counts[key];
    }
  }
  ends_.assign(begins_.begin(), begins_.end() - 1);
}

Buckets::Dealt Buckets::deal(const Triples& entries, std::span<const RowIndex> keys) const {
  std::vector<std::uint32_t> places(keys.size());  // of each entry: first its bucket, then its place in their order
  std::ranges::transform(keys, places.begin(), [this](RowIndex key) { return bucket_of_[key]; });
  std::vector<std::uint32_t> next(size());
  for (const std::uint32_t bucket : places) ++next[bucket];
  std::exclusive_scan(next.begin(), next.end(), next.begin(), 0U);
  for (std::uint32_t& place : places) place = next[place]++;
  const auto in_order = [&places]<class T>(const std::vector<T>& numbers) {
    std::vector<T> sorted(numbers.size());
    for (std::size_t i = 0; i < numbers.size(); ++i) sorted[places[i]] = numbers[i];
    return sorted;
  };
  return {{in_order(entries.users), in_order(entries.items), in_order(entries.values), in_order(entries.times)},
          std::move(next)};
}

void Buckets::add(const Dealt& batch) {
  for (std::size_t bucket = 0; bucket < size(); ++bucket) {
    const std::size_t first = bucket == 0 ? 0 : batch.ends[bucket - 1];
    const std::size_t count = batch.ends[bucket] - first;
    CONCERTO_CHECK(ends_[bucket] + count <= begins_[bucket + 1], "a bucket gets no more than was counted");
    const auto write = [&](auto& column, const auto& numbers) {
      if (!numbers.empty()) column.write(ends_[bucket], std::span(numbers).subspan(first, count));
    };
    write(file_.users, batch.entries.users);
    write(file_.items, batch.entries.items);
    write(file_.values, batch.entries.values);
    write(file_.times, batch.entries.times);
    ends_[bucket] += count;
  }
}

void Buckets::add_all(const EntryFile& entries,
                      const std::function<std::vector<RowIndex>(Triples&, ThreadPool&)>& keys_of) {
  const EntryIndex step = space_->batch();
  space_->in_lanes((entries.size + step - 1) / step, step, [&](std::size_t number, ThreadPool& pool) {
    Triples batch = entries.read(number * step, std::min(entries.size, (number + 1) * step));
    const std::vector<RowIndex> keys = keys_of(batch, pool);
    return [this, dealt = deal(batch, keys)] {
      add(dealt);
      return true;
    };
  });
}

Triples Buckets::read(std::size_t bucket, EntryIndex begin, EntryIndex end) const {
  space_->end_if_stopped();
  return file_.read(begins_[bucket] + begin, begins_[bucket] + end);
}

Buckets gather_users(const EntryFile& entries, const Workspace& space) {
  const Census users = take_census(entries.users, entries.size, space);
  if (!users.counts.empty()) space.require_user(std::ranges::max(users.counts));
  const IdRanks ranks = IdRanks::of(users.ids, space.pool());
  Buckets buckets(cut_keys(users.counts, space.batch()), users.counts, space);
  buckets.add_all(entries, [&](const Triples& batch, ThreadPool&) {
    std::vector<RowIndex> keys(batch.size());
    std::ranges::transform(batch.users, keys.begin(), [&](std::uint32_t id) { return ranks.rank(id); });
    return keys;
  });
  return buckets;
}

}  // namespace concerto::spill
