// Dealing batches to buckets (see buckets.hpp).
#include "data/spill/buckets.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "concerto/base/check.hpp"

#include "data/spill/census.hpp"

namespace concerto::spill {

namespace {

/// It is empty for a column that the entries do not have.
template <class T>
std::span<const T> slice_of(const std::vector<T>& column, std::size_t first, std::size_t count) {
  return column.empty() ? std::span<const T>() : std::span(column).subspan(first, count);
}

}  // namespace

EntryIndex most_entries(RowIndex keys, const CountOf& count_of) {
  EntryIndex most = 0;
  for (RowIndex key = 0; key < keys; ++key) most = std::max(most, count_of(key));
  return most;
}

std::vector<RowRange> cut_keys(RowIndex keys, const CountOf& count_of, EntryIndex batch) {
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

Buckets::Buckets(std::vector<RowRange> ranges, const CountOf& count_of, const Workspace& space, Order order)
    : space_(&space),
      ranges_(std::move(ranges)),
      members_(space.team().size()),
      regions_(order == Order::kByMember ? members_ : 1),
      begins_{0},
      file_(space.place()) {
  const std::uint64_t most_groups = std::max<std::uint64_t>(std::uint64_t{1} << 15U, 16 * size());
  while (size() > 0 && ranges_.back().end >> group_bits_ > most_groups) ++group_bits_;
  for (std::uint32_t bucket = 0; bucket < size(); ++bucket) {
    const RowRange keys = ranges_[bucket];
    first_buckets_.resize(((keys.end - 1) >> group_bits_) + 1, bucket);
  }
  for (std::size_t round = 0; round < rounds(); ++round) {
    const RowRange range = keys(own(round));
    EntryIndex room = 0;
    for (RowIndex key = range.begin; key < range.end; ++key) room += count_of(key);
    for (std::size_t region = 0; region < regions_; ++region) begins_.push_back(begins_.back() + room);
  }
  ends_.assign(begins_.begin(), begins_.end() - 1);
}

std::uint32_t Buckets::bucket_of(RowIndex key) const noexcept {
  std::uint32_t bucket = first_buckets_[key >> group_bits_];
  while (key >= ranges_[bucket].end) ++bucket;
  return bucket;
}

Buckets::Dealt Buckets::deal(const Triples& entries, std::span<const RowIndex> keys) const {
  std::vector<std::uint32_t> places(keys.size());  // of each entry: first its bucket, then its place in their order
  std::ranges::transform(keys, places.begin(), [this](RowIndex key) { return bucket_of(key); });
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

void Buckets::write(std::size_t region, const Triples& entries, std::size_t first, std::size_t count) {
  CONCERTO_CHECK(ends_[region] + count <= begins_[region + 1], "a bucket gets no more than was counted");
  file_.users.write(ends_[region], slice_of(entries.users, first, count));
  file_.items.write(ends_[region], slice_of(entries.items, first, count));
  file_.values.write(ends_[region], slice_of(entries.values, first, count));
  file_.times.write(ends_[region], slice_of(entries.times, first, count));
  ends_[region] += count;
}

void Buckets::add(const Dealt& batch) {
  const data::Team& team = space_->team();
  const auto for_buckets_of = [&](std::size_t owner, const auto& visit) {
    for (std::size_t bucket = owner; bucket < size(); bucket += members_) {
      const std::size_t first = bucket > 0 ? batch.ends[bucket - 1] : 0;
      if (first < batch.ends[bucket]) visit(bucket, first, batch.ends[bucket] - first);
    }
  };
  const Triples& all = batch.entries;
  std::vector<data::Message> messages(members_);
  for (std::size_t to = 0; to < members_; ++to) {
    if (to == team.index()) continue;
    for_buckets_of(to, [&](std::size_t bucket, std::size_t first, std::size_t count) {
      data::pack(messages[to], bucket, slice_of(all.users, first, count), slice_of(all.items, first, count),
                 slice_of(all.values, first, count), slice_of(all.times, first, count));
    });
  }
  messages = team.exchange(std::move(messages));
  Triples piece;
  for (std::size_t from = 0; from < members_; ++from) {
    if (from == team.index()) {
      for_buckets_of(from, [&](std::size_t bucket, std::size_t first, std::size_t count) {
        write(region_of(bucket, from), all, first, count);
      });
    }
    for (data::MessageReader reader(messages[from]); !reader.is_at_end();) {
      std::size_t bucket = 0;
      reader.read(bucket, piece.users, piece.items, piece.values, piece.times);
      write(region_of(bucket, from), piece, 0, piece.size());
    }
  }
}

void Buckets::add_all(const EntryFile& entries,
                      const std::function<std::vector<RowIndex>(Triples&, ThreadPool&)>& keys_of) {
  const EntryIndex step = space_->batch();
  space_->in_lanes(
      space_->team().most((entries.size + step - 1) / step), step,
      [&](std::size_t number, ThreadPool& pool) {
        Triples batch =
            entries.read(std::min(entries.size, number * step), std::min(entries.size, (number + 1) * step));
        const std::vector<RowIndex> keys = keys_of(batch, pool);
        return [this, dealt = deal(batch, keys)] {
          add(dealt);
          return true;
        };
      },
      "grouping the interactions by user");
}

EntryIndex Buckets::entries(std::size_t bucket) const noexcept {
  EntryIndex sum = 0;
  for (std::size_t k = 0; k < regions_; ++k) sum += ends_[region_of(bucket, k)] - begins_[region_of(bucket, k)];
  return sum;
}

Triples Buckets::read(std::size_t bucket) const {
  space_->end_if_stopped();
  const auto read_region = [&](std::size_t k) {
    return file_.read(begins_[region_of(bucket, k)], ends_[region_of(bucket, k)]);
  };
  const auto extend = [total = entries(bucket)](auto& column, const auto& more) {
    if (!more.empty()) column.reserve(total);
    column.insert(column.end(), more.begin(), more.end());
  };
  Triples all = read_region(0);
  for (std::size_t k = 1; k < regions_; ++k) {
    const Triples more = read_region(k);
    extend(all.users, more.users);
    extend(all.items, more.items);
    extend(all.values, more.values);
    extend(all.times, more.times);
  }
  return all;
}

Triples Buckets::read(std::size_t bucket, EntryIndex begin, EntryIndex end) const {
  space_->end_if_stopped();
  const EntryIndex first = begins_[region_of(bucket, 0)];
  return file_.read(first + begin, first + end);
}

Buckets gather_users(const EntryFile& entries, const Workspace& space) {
  const IdRanks ranks = IdRanks::of_ascending(distinct_ids(entries.users, entries.size, space), space.pool());
  const KeyCounts counts = count_ids(entries.users, entries.size, ranks, space);
  const CountOf count_of = [&counts](RowIndex user) { return counts[user]; };
  space.require_user(most_entries(counts.size(), count_of));
  Buckets buckets(cut_keys(counts.size(), count_of, space.batch()), count_of, space);
  buckets.add_all(entries, [&](const Triples& batch, ThreadPool&) {
    std::vector<RowIndex> keys(batch.size());
    std::ranges::transform(batch.users, keys.begin(), [&](std::uint32_t id) { return ranks.rank(id); });
    return keys;
  });
  return buckets;
}

}  // namespace concerto::spill
