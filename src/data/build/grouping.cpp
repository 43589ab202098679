// Grouping entries by row: a stable parallel counting sort where entries carry values or times, a partition in place
// where many do not, so that neither needs a second copy of all entries. Transposing is a counting sort too, whose
// workers own pieces of the entries, or ranges of columns where these are too many for each worker to count all.
#include "data/build/grouping.hpp"

#include <algorithm>
#include <bit>
#include <numeric>
#include <utility>

#include "base/check.hpp"
#include "base/system/pages.hpp"
#include "base/team.hpp"

namespace concerto {
namespace {

using Cursors = std::vector<std::vector<EntryIndex>>;

/// How many pieces to count in, so that the counts of all pieces take at most about two bytes a key.
std::size_t counting_parts(std::size_t keys, RowIndex key_count, const ThreadPool& pool) {
  const std::size_t affordable = keys / (std::size_t{4} * key_count + 1);
  return std::clamp<std::size_t>(affordable, 1, pool.size());
}

/// counts[part][key]: how often each key occurs in the part-th of `parts` equal pieces of `keys`. The low `shift`
/// bits of each key are dropped first.
Cursors count_keys(std::span<const RowIndex> keys, RowIndex key_count, std::size_t parts, ThreadPool& pool,
                   unsigned shift = 0) {
  constexpr std::size_t kAhead = 32;
  Cursors counts(parts);
  pool.parallel_for(parts, 1, [&, keys, shift](std::size_t part, std::size_t, unsigned) {
    std::vector<EntryIndex> count = large_array<EntryIndex>(key_count);
    const data::Share piece{part, parts};
    const std::size_t end = piece.end(keys.size());
    for (std::size_t i = piece.begin(keys.size()); i < end;) {
      if (i + kAhead < end) __builtin_prefetch(&count[keys[i + kAhead] >> shift], 1);
      const std::size_t first = i++;
      while (i < end && keys[i] == keys[first]) ++i;
      count[keys[first] >> shift] += i - first;
    }
    counts[part] = std::move(count);
  });
  return counts;
}

/// Offsets (key_count + 1) of the counts summed over the pieces.
std::vector<EntryIndex> offsets_of(const Cursors& counts, RowIndex key_count) {
  std::vector<EntryIndex> offsets = large_array<EntryIndex>(std::size_t{key_count} + 1);
  for (RowIndex key = 0; key < key_count; ++key) {
    offsets[key + 1] = offsets[key];
    for (const std::vector<EntryIndex>& part : counts) offsets[key + 1] += part[key];
  }
  return offsets;
}

/// Turns counts into the first places: those of part p follow those of part p - 1 within each row.
void counts_to_cursors(Cursors& counts, std::span<const EntryIndex> offsets) {
  for (std::size_t row = 0; row + 1 < offsets.size(); ++row) {
    EntryIndex next = offsets[row];
    for (std::vector<EntryIndex>& part : counts) next += std::exchange(part[row], next);
  }
}

/// Puts `value_of(i)` at the cursor of keys[i] >> shift and moves that on, for each i of the piece in order.
template <class T, class ValueOf>
void deal_out(std::span<const RowIndex> keys, data::Share piece, std::span<EntryIndex> cursors, T* target,
              ValueOf value_of, unsigned shift = 0) {
  const std::size_t end = piece.end(keys.size());
  for (std::size_t i = piece.begin(keys.size()); i < end;) {
    const RowIndex key = keys[i];
    EntryIndex place = cursors[key >> shift];  // It stays in a register while the key repeats, as users often do.
    target[place++] = value_of(i++);
    for (; i < end && keys[i] == key; ++i) target[place++] = value_of(i);
    cursors[key >> shift] = place;
  }
}

/// Returns `value_of(i)` for all entries, ordered stably by rows[i] >> shift. `cursors[part][key]` is the place of the
/// first entry with that key in a part of the entries.
template <class ValueOf>
auto scatter(std::span<const RowIndex> rows, unsigned shift, Cursors& cursors, std::span<const EntryIndex> offsets,
             ThreadPool& pool, ValueOf value_of) {
  auto target = large_array<decltype(value_of(0))>(rows.size(), pool);
  pool.parallel_for(cursors.size(), 1, [&](std::size_t part, std::size_t, unsigned) {
    deal_out(rows, {part, cursors.size()}, cursors[part], target.data(), value_of, shift);
  });
  // The cursors are set back for the next array. Each part now ends where the next one began.
  std::rotate(cursors.begin(), cursors.end() - 1, cursors.end());
  std::copy(offsets.begin(), offsets.end() - 1, cursors[0].begin());
  return target;
}

/// Returns how many low bits of a row to leave to a second pass. Writing to very many rows in no order misses the
/// cache for every entry, so such entries first go to a few hundred bands of rows, each of which fits in the cache.
unsigned bits_within_band(std::span<const RowIndex> rows, RowIndex row_count, const ThreadPool& pool) {
  constexpr std::size_t kCachedEntries = std::size_t{1} << 19U;
  constexpr RowIndex kCachedRows = 4096;
  constexpr unsigned kBitsOfBands = 8;
  constexpr std::size_t kSamples = 1000;
  if (rows.size() < kCachedEntries || row_count < kCachedRows) return 0;
  std::size_t changes = 0;
  for (std::size_t i = 1; i < rows.size(); i += rows.size() / kSamples) changes += rows[i] != rows[i - 1] ? 1 : 0;
  if (changes < kSamples / 8 && counting_parts(rows.size(), row_count, pool) >= std::min(pool.size(), 2U)) return 0;
  return std::min(static_cast<unsigned>(std::bit_width(row_count)) - kBitsOfBands, 16U);
}

/// Groups entries that are in bands by their rows, which `row_in_band` counts from the first row of each band.
void group_bands(GroupedEntries& grouped, std::span<const std::uint16_t> row_in_band, unsigned shift,
                 ThreadPool& pool) {
  CompressedMatrix& matrix = grouped.matrix;
  const std::vector<EntryIndex> bands =
      std::exchange(matrix.offsets, large_array<EntryIndex>(matrix.rows + std::size_t{1}));
  matrix.offsets.back() = bands.back();
  pool.parallel_for(bands.size() - 1, 1, [&](std::size_t band, std::size_t, unsigned) {
    const auto rows = row_in_band.subspan(bands[band], bands[band + 1] - bands[band]);
    const std::size_t first = band << shift;
    const auto offsets =
        std::span(matrix.offsets).subspan(first, std::min(std::size_t{1} << shift, matrix.rows - first));
    for (const std::uint16_t row : rows) ++offsets[row];
    std::exclusive_scan(offsets.begin(), offsets.end(), offsets.begin(), bands[band]);
    const auto group = [&]<class T>(std::vector<T>& all) {
      if (all.empty()) return;
      const std::vector<T> copy(all.data() + bands[band], all.data() + bands[band + 1]);
      std::vector<EntryIndex> next(offsets.begin(), offsets.end());
      for (std::size_t i = 0; i < rows.size(); ++i) all[next[rows[i]]++] = copy[i];
    };
    group(matrix.columns);
    group(matrix.values);
    group(grouped.times.times);
  });
}

void group_in_order(RowEntries& entries, GroupedEntries& grouped, ThreadPool& pool) {
  CompressedMatrix& matrix = grouped.matrix;
  const std::span<const RowIndex> rows = entries.rows;
  const unsigned shift = bits_within_band(rows, matrix.rows, pool);
  const RowIndex keys = shift == 0 ? matrix.rows : ((matrix.rows - 1) >> shift) + 1;
  Cursors cursors = count_keys(rows, keys, counting_parts(rows.size(), keys, pool), pool, shift);
  matrix.offsets = offsets_of(cursors, keys);
  counts_to_cursors(cursors, matrix.offsets);
  const auto move_array = [&]<class T>(std::vector<T>& source, std::vector<T>& target, bool is_spare) {
    if (source.empty()) return;
    target =
        scatter(rows, shift, cursors, matrix.offsets, pool, [from = source.data()](std::size_t i) { return from[i]; });
    if (!is_spare) source = std::vector<T>();
  };
  move_array(entries.columns, matrix.columns, false);
  move_array(entries.values, matrix.values, entries.times.empty() && shift == 0);
  move_array(entries.times, grouped.times.times, false);
  if (shift == 0) return;
  const auto row_in_band = [rows, shift](std::size_t i) {
    return static_cast<std::uint16_t>(rows[i] & ((1U << shift) - 1));
  };
  group_bands(grouped, scatter(rows, shift, cursors, matrix.offsets, pool, row_in_band), shift, pool);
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

/// Cuts columns into ranges of about equal numbers of entries; the count of ranges changes speed only, not the result.
[[nodiscard]] std::vector<RowIndex> cut_columns(std::span<const EntryIndex> offsets, std::size_t ranges) {
  const auto columns = static_cast<RowIndex>(offsets.size() - 1);
  std::vector<RowIndex> bounds{0};
  for (std::size_t k = 1; k < ranges; ++k) {
    const EntryIndex wanted = offsets[columns] / ranges * k;
    const auto place = std::ranges::lower_bound(offsets, wanted) - offsets.begin();
    bounds.push_back(std::max(bounds.back(), std::min(columns, static_cast<RowIndex>(place))));
  }
  bounds.push_back(columns);
  return bounds;
}

/// A worker visits, in every row, the entries of its own range of columns, found by search as columns ascend. Rows are
/// visited in order, so that columns of the result ascend too.
void transpose_by_columns(const CompressedRows& matrix, CompressedMatrix& result, ThreadPool& pool) {
  const std::size_t ranges = std::size_t{2} * pool.size();
  const std::vector<RowIndex> bounds = cut_columns(result.offsets, ranges);
  pool.parallel_for(ranges, 1, [&](std::size_t range, std::size_t, unsigned) {
    const RowIndex first = bounds[range];
    const RowIndex last = bounds[range + 1];
    if (first == last) return;
    std::vector<EntryIndex> cursor(result.offsets.begin() + first, result.offsets.begin() + last);
    for (RowIndex row = 0; row < matrix.rows; ++row) {
      const auto end = matrix.columns.begin() + static_cast<std::ptrdiff_t>(matrix.offsets[row + 1]);
      auto at = matrix.columns.begin() + static_cast<std::ptrdiff_t>(matrix.offsets[row]);
      if (first != 0) at = std::lower_bound(at, end, first);
      for (; at != end && *at < last; ++at) {
        const EntryIndex place = cursor[*at - first]++;
        result.columns[place] = row;
        if (!matrix.values.empty()) {
          result.values[place] = matrix.values[static_cast<std::size_t>(at - matrix.columns.begin())];
        }
      }
    }
  });
}

/// Values and rows go one after the other, so that half as many places are written to at a time.
void transpose_by_pieces(const CompressedRows& matrix, Cursors& counts, CompressedMatrix& result, ThreadPool& pool) {
  counts_to_cursors(counts, result.offsets);
  pool.parallel_for(counts.size(), 1, [&](std::size_t part, std::size_t, unsigned) {
    const data::Share piece{part, counts.size()};
    if (!matrix.values.empty()) {
      std::vector<EntryIndex> cursors = counts[part];
      deal_out(matrix.columns, piece, cursors, result.values.data(),
               [values = matrix.values](std::size_t i) { return values[i]; });
    }
    const auto row_of_entry = [offsets = matrix.offsets, row = RowIndex{0}](std::size_t i) mutable {
      while (offsets[std::size_t{row} + 1] <= i) ++row;
      return row;
    };
    deal_out(matrix.columns, piece, counts[part], result.columns.data(), row_of_entry);
  });
}

}  // namespace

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
  if (grouped.times.empty()) grouped.spare = {std::move(entries.rows), std::move(entries.values)};
  return grouped;
}

GroupedEntries group_stably(RowEntries entries, RowIndex rows, RowIndex column_count, ThreadPool& pool) {
  GroupedEntries grouped{{rows, column_count, {}, {}, {}}, {}};
  group_in_order(entries, grouped, pool);
  return grouped;
}

CompressedMatrix transpose(const CompressedRows& matrix, ThreadPool& pool) {
  return transpose(matrix, {}, pool);
}

CompressedMatrix transpose(const CompressedRows& matrix, SpareArrays spare, ThreadPool& pool) {
  CompressedMatrix result;
  result.rows = matrix.column_count;
  result.column_count = matrix.rows;
  const std::size_t parts = counting_parts(matrix.columns.size(), result.rows, pool);
  Cursors counts = count_keys(matrix.columns, result.rows, parts, pool);
  result.offsets = offsets_of(counts, result.rows);
  const auto array_of = [&pool]<class T>(std::size_t count, std::vector<T> old) {
    return old.size() == count ? std::move(old) : large_array<T>(count, pool);
  };
  result.columns = array_of(matrix.columns.size(), std::move(spare.columns));
  result.values = array_of(matrix.values.size(), std::move(spare.values));
  if (parts == pool.size()) {
    transpose_by_pieces(matrix, counts, result, pool);
  } else {
    counts.clear();
    transpose_by_columns(matrix, result, pool);
  }
  return result;
}

}  // namespace concerto
