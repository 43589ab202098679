// Grouping entries by row: a stable parallel counting sort where entries carry values or times, a partition in place
// where many do not, so that neither needs a second copy of all entries.
#include "data/dataset/grouping.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "concerto/base/check.hpp"
#include "concerto/base/pages.hpp"

namespace concerto {
namespace {

template <class T>
void free_vector(std::vector<T>& values) {
  std::vector<T>().swap(values);
}

/// Of a counting sort in so many parts: does it go by `take_by_key`? One thread with keys in its cache has no use for
/// that.
bool goes_by_key(std::size_t parts, std::size_t key_count, const ThreadPool& pool) {
  constexpr std::size_t kCachedKeys = std::size_t{1} << 16U;
  return parts == 1 && (pool.size() > 1 || key_count > kCachedKeys);
}

/// Where there are so many keys that parts of the entries cannot have counts of their own, each thread has a range of
/// the keys and walks all entries. `take(positions)` gets those of its keys, in order and some at a time: so many keys
/// are not in the cache, and `take` can ask for all that it needs before it begins.
template <class Take>
void take_by_key(std::span<const RowIndex> keys, RowIndex key_count, ThreadPool& pool, const Take& take) {
  constexpr std::size_t kAtATime = 1024;
  pool.parallel_for(pool.size(), 1, [&](std::size_t range, std::size_t, unsigned) {
    const KeyPiece own = piece_of(key_count, pool.size(), range);
    const std::size_t own_count = own.end - own.begin;
    std::array<std::size_t, kAtATime> positions{};
    for (std::size_t begin = 0; begin < keys.size(); begin += kAtATime) {
      const std::size_t end = std::min(begin + kAtATime, keys.size());
      std::size_t count = 0;
      for (std::size_t i = begin; i < end; ++i) {
        positions[count] = i;
        count += keys[i] - own.begin < own_count ? 1 : 0;  // no branch: it could not be foreseen
      }
      take(std::span<const std::size_t>(positions.data(), count));
    }
  });
}

/// Moves source[i] to the next free place of row rows[i]. `cursors[part][row]` says where the part's first entry of the
/// row goes; afterwards it stands behind the part's last one, which is where the next part began.
template <class T>
[[nodiscard]] std::vector<T> scatter(std::span<const RowIndex> rows, const std::vector<T>& source,
                                     std::vector<std::vector<EntryIndex>>& cursors, ThreadPool& pool) {
  std::vector<T> target = large_array<T>(source.size(), pool);
  if (goes_by_key(cursors.size(), cursors.front().size(), pool)) {
    EntryIndex* const cursor = cursors.front().data();
    T* const places = target.data();
    take_by_key(rows, static_cast<RowIndex>(cursors.front().size()), pool, [&](std::span<const std::size_t> own) {
      for (const std::size_t i : own) __builtin_prefetch(cursor + rows[i], 1);
      for (const std::size_t i : own) __builtin_prefetch(places + cursor[rows[i]], 1);
      for (const std::size_t i : own) places[cursor[rows[i]]++] = source[i];
    });
    return target;
  }
  pool.parallel_for(cursors.size(), 1, [&](std::size_t part, std::size_t, unsigned) {
    const KeyPiece piece = piece_of(rows.size(), cursors.size(), part);
    deal_out(rows, piece, cursors[part], target.data(), [from = source.data()](std::size_t i) { return from[i]; });
  });
  return target;
}

void group_in_order(RowEntries& entries, GroupedEntries& grouped, ThreadPool& pool) {
  CompressedMatrix& matrix = grouped.matrix;
  const std::size_t parts = counting_parts(entries.rows.size(), matrix.rows, pool);
  std::vector<std::vector<EntryIndex>> cursors = count_keys(entries.rows, matrix.rows, parts, pool);
  matrix.offsets = offsets_of(cursors, matrix.rows);
  counts_to_cursors(cursors, matrix.offsets);
  const auto move_cursors_back = [&] {
    // They have moved on by one part: part p now ends where part p + 1 began.
    std::rotate(cursors.begin(), cursors.end() - 1, cursors.end());
    std::copy(matrix.offsets.begin(), matrix.offsets.end() - 1, cursors[0].begin());
  };
  matrix.columns = scatter(entries.rows, entries.columns, cursors, pool);
  free_vector(entries.columns);
  if (!entries.values.empty()) {
    move_cursors_back();
    matrix.values = scatter(entries.rows, entries.values, cursors, pool);
  }
  if (!entries.times.empty()) {
    free_vector(entries.values);
    move_cursors_back();
    grouped.times.times = scatter(entries.rows, entries.times, cursors, pool);
  }
}

/// Runs of whole rows, each of at most about 1/128 of all entries or a single row.
struct Buckets {
  std::vector<RowIndex> first_row;  // and one past the last
  std::vector<std::uint16_t> of_row;
};

[[nodiscard]] Buckets cut_buckets(std::span<const EntryIndex> offsets) {
  const auto rows = static_cast<RowIndex>(offsets.size() - 1);
  const EntryIndex limit = offsets[rows] / 128 + 1;
  Buckets buckets;
  buckets.of_row.resize(rows);
  for (RowIndex row = 0; row < rows; ++row) {
    if (buckets.first_row.empty() || offsets[row + 1] - offsets[buckets.first_row.back()] > limit) {
      buckets.first_row.push_back(row);
    }
    buckets.of_row[row] = static_cast<std::uint16_t>(buckets.first_row.size() - 1);
  }
  buckets.first_row.push_back(rows);
  return buckets;
}

/// The places [next, end) of one bucket still hold entries of any bucket.
struct OpenPlaces {
  EntryIndex next = 0;
  EntryIndex end = 0;
};

/// Swaps entries into the open places of their buckets, as long as there are some. A swap does not wait for the one
/// before, because the entry that it brings back is left for the next round (Skarupke 2016, "ska sort").
void fill_places(RowEntries& entries, const Buckets& buckets, std::span<OpenPlaces> places) {
  constexpr EntryIndex kAhead = 16;
  RowIndex* const rows = entries.rows.data();
  RowIndex* const columns = entries.columns.data();
  for (bool has_moved = true; std::exchange(has_moved, false);) {
    for (const OpenPlaces own : places) {
      for (EntryIndex i = own.next; i < own.end; ++i) {
        if (i + kAhead < own.end) __builtin_prefetch(&buckets.of_row[rows[i + kAhead]]);
        OpenPlaces& home = places[buckets.of_row[rows[i]]];
        if (home.next == home.end) continue;
        __builtin_prefetch(rows + std::min(home.next + kAhead, home.end), 1);
        __builtin_prefetch(columns + std::min(home.next + kAhead, home.end), 1);
        std::swap(rows[i], rows[home.next]);
        std::swap(columns[i], columns[home.next++]);
        has_moved = true;
      }
    }
  }
}

/// Swaps entries until each lies within its bucket's range, in any order. Each thread first works within a stripe of
/// every bucket, and one thread then places the few entries that found no room (Cho et al. 2015, "PARADIS").
void partition_in_place(RowEntries& entries, const Buckets& buckets, std::span<const EntryIndex> offsets,
                        ThreadPool& pool) {
  const std::size_t count = buckets.first_row.size() - 1;
  const std::size_t stripes = pool.size();
  const auto stripe_begin = [&](std::size_t b, std::size_t stripe) {
    const EntryIndex begin = offsets[buckets.first_row[b]];
    return begin + (offsets[buckets.first_row[b + 1]] - begin) * stripe / stripes;
  };
  std::vector<std::vector<OpenPlaces>> open(stripes);
  pool.parallel_for(stripes, 1, [&](std::size_t stripe, std::size_t, unsigned) {
    for (std::size_t b = 0; b < count; ++b)
      open[stripe].push_back({stripe_begin(b, stripe), stripe_begin(b, stripe + 1)});
    fill_places(entries, buckets, open[stripe]);
  });
  std::vector<OpenPlaces> rest(count);
  pool.parallel_for(count, 1, [&](std::size_t b, std::size_t, unsigned) {  // Moves the open places to the end.
    EntryIndex next = stripe_begin(b, 0);
    for (std::size_t stripe = 0; stripe < stripes; ++stripe) {
      const EntryIndex begin = stripe_begin(b, stripe);
      const EntryIndex end = open[stripe][b].next;
      const EntryIndex moved = std::min(begin - next, end - begin);
      for (RowIndex* const values : {entries.rows.data(), entries.columns.data()})
        std::swap_ranges(values + next, values + next + moved, values + end - moved);
      next += end - begin;
    }
    rest[b] = {next, stripe_begin(b, stripes)};
  });
  fill_places(entries, buckets, rest);
}

void group_in_place(RowEntries& entries, CompressedMatrix& matrix, ThreadPool& pool) {
  const std::size_t parts = counting_parts(entries.rows.size(), matrix.rows, pool);
  matrix.offsets = offsets_of(count_keys(entries.rows, matrix.rows, parts, pool), matrix.rows);
  const std::span<const EntryIndex> offsets = matrix.offsets;
  const Buckets buckets = cut_buckets(offsets);
  partition_in_place(entries, buckets, offsets, pool);
  pool.parallel_for(buckets.first_row.size() - 1, 1, [&](std::size_t b, std::size_t, unsigned) {
    const RowIndex first = buckets.first_row[b];
    const RowIndex last = buckets.first_row[b + 1];
    if (last - first == 1) return;  // a row of its own is grouped already, however long it is
    const EntryIndex base = offsets[first];
    std::vector<EntryIndex> cursor(offsets.begin() + first, offsets.begin() + last);
    std::vector<RowIndex> grouped(offsets[last] - base);
    for (EntryIndex i = base; i < offsets[last]; ++i) {
      grouped[cursor[entries.rows[i] - first]++ - base] = entries.columns[i];
    }
    std::ranges::copy(grouped, entries.columns.begin() + static_cast<std::ptrdiff_t>(base));
  });
  matrix.columns = std::move(entries.columns);
}

}  // namespace

std::size_t counting_parts(std::size_t keys, RowIndex key_count, const ThreadPool& pool) {
  const std::size_t affordable = keys / (std::size_t{4} * key_count + 1);
  return std::clamp<std::size_t>(affordable, 1, pool.size());
}

std::vector<std::vector<EntryIndex>> count_keys(std::span<const RowIndex> keys, RowIndex key_count, std::size_t parts,
                                                ThreadPool& pool) {
  std::vector<std::vector<EntryIndex>> counts(parts);
  if (goes_by_key(parts, key_count, pool)) {
    counts.front() = large_array<EntryIndex>(key_count);
    EntryIndex* const count = counts.front().data();
    take_by_key(keys, key_count, pool, [&](std::span<const std::size_t> own) {
      for (const std::size_t i : own) __builtin_prefetch(count + keys[i], 1);
      for (const std::size_t i : own) ++count[keys[i]];
    });
    return counts;
  }
  pool.parallel_for(parts, 1, [&](std::size_t part, std::size_t, unsigned) {
    std::vector<EntryIndex> count(key_count);
    const KeyPiece piece = piece_of(keys.size(), parts, part);
    for (std::size_t i = piece.begin; i < piece.end;) {
      const std::size_t first = i++;
      while (i < piece.end && keys[i] == keys[first]) ++i;
      count[keys[first]] += i - first;
    }
    counts[part] = std::move(count);
  });
  return counts;
}

std::vector<EntryIndex> offsets_of(const std::vector<std::vector<EntryIndex>>& counts, RowIndex key_count) {
  std::vector<EntryIndex> offsets = large_array<EntryIndex>(std::size_t{key_count} + 1);
  for (RowIndex key = 0; key < key_count; ++key) {
    offsets[key + 1] = offsets[key];
    for (const std::vector<EntryIndex>& part : counts) offsets[key + 1] += part[key];
  }
  return offsets;
}

GroupedEntries group_by_row(RowEntries entries, RowIndex rows, RowIndex column_count, ThreadPool& pool) {
  CONCERTO_CHECK(entries.rows.size() == entries.columns.size(), "an entry has a row and a column");
  CONCERTO_CHECK(entries.values.empty() || entries.values.size() == entries.rows.size(), "all or no values");
  CONCERTO_CHECK(entries.times.empty() || entries.times.size() == entries.rows.size(), "all or no times");
  GroupedEntries grouped;
  grouped.matrix.rows = rows;
  grouped.matrix.column_count = column_count;
  constexpr std::size_t kWorthSaving = std::size_t{1} << 24U;  // Below this, a copy is small and faster.
  if (entries.values.empty() && entries.times.empty() && entries.rows.size() > kWorthSaving) {
    group_in_place(entries, grouped.matrix, pool);
  } else {
    group_in_order(entries, grouped, pool);
  }
  if (entries.times.empty()) grouped.spare = {std::move(entries.rows), std::move(entries.values)};
  return grouped;
}

GroupedEntries group_stably(RowEntries entries, RowIndex rows, RowIndex column_count, ThreadPool& pool) {
  GroupedEntries grouped{{rows, column_count, {}, {}, {}}, {}};
  group_in_order(entries, grouped, pool);
  return grouped;
}

void counts_to_cursors(std::vector<std::vector<EntryIndex>>& counts, std::span<const EntryIndex> offsets) {
  for (std::size_t row = 0; row + 1 < offsets.size(); ++row) {
    EntryIndex next = offsets[row];
    for (std::vector<EntryIndex>& part : counts) next += std::exchange(part[row], next);
  }
}

}  // namespace concerto
