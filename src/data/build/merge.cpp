// Sorting rows by column and merging entries of the same pair.
#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
#include <cmath>
#include <limits>
#include <numeric>
#include <utility>

#include "concerto/base/aligned.hpp"

#include "base/check.hpp"
#include "data/build/grouping.hpp"

namespace concerto {
namespace {

constexpr std::size_t kRowsAtATime = 256;

constexpr std::size_t kShortRow = 32;
constexpr std::size_t kMaxBitmapWords = 2048;

/// Sets a bit for each key, and ranks each key by the number of set bits below its own. Returns false if keys repeat.
#ifdef __x86_64__
[[gnu::target("popcnt")]]
#endif
bool rank_keys_by_bitmap(std::span<const std::uint32_t> keys, std::size_t words, std::span<std::uint32_t> order) {
  std::array<std::uint64_t, kMaxBitmapWords> marks;
  std::array<std::uint32_t, kMaxBitmapWords> before;
  std::fill_n(marks.begin(), words, std::uint64_t{0});
  for (const std::uint32_t key : keys) marks[key / 64] |= std::uint64_t{1} << (key % 64);
  std::uint32_t marked = 0;
  for (std::size_t word = 0; word < words && marked < keys.size(); ++word) {
    before[word] = marked;
    marked += static_cast<std::uint32_t>(std::popcount(marks[word]));
  }
  if (marked < keys.size()) return false;
  for (std::uint32_t k = 0; k < keys.size(); ++k) {
    const std::uint32_t word = keys[k] / 64;
    order[before[word] + static_cast<std::uint32_t>(std::popcount(marks[word] << (63 - keys[k] % 64))) - 1] = k;
  }
  return true;
}

/// Sorts the entries of a row by column without data-dependent branches. Column numbers are randomly permuted, so a
/// comparison sort would mispredict every other branch. Distinct keys from a small range are sorted with a bitmap.
/// Otherwise, short rows are sorted by counting the smaller keys for each key, and long rows by an LSD radix sort.
///
/// Use one sorter per thread. It retains 8 bytes per entry of the longest row that it has sorted.
class alignas(kCacheLine) RowSorter {
 public:
  /// Returns the indices that stably sort `keys` in ascending order. The result is valid until the next call.
  [[nodiscard]] std::span<std::uint32_t> order(std::span<const std::uint32_t> keys) {
    CONCERTO_CHECK(keys.size() <= std::numeric_limits<std::uint32_t>::max(), "entries fit 32-bit positions");
    if (order_.size() < keys.size()) {
      order_.resize(keys.size());
      previous_order_.resize(keys.size());
    }
    std::uint32_t any = 1;
    for (const std::uint32_t key : keys) any |= key;
    const auto bits = static_cast<unsigned>(std::bit_width(any));
    if (!order_by_bitmap(keys, bits))
      keys.size() <= kShortRow ? order_by_counting(keys) : order_by_radix_sort(keys, bits);
    return std::span(order_).first(keys.size());
  }

 private:
  void order_by_counting(std::span<const std::uint32_t> keys) {
    std::array<std::uint32_t, kShortRow> padded{};
    std::ranges::copy(keys, padded.begin());
    std::array<std::uint32_t, kShortRow> smaller{};
    for (const std::uint32_t key : keys) {
      for (std::size_t k = 0; k < kShortRow; ++k) smaller[k] += key < padded[k] ? 1 : 0;
    }
    std::array<std::uint8_t, kShortRow> equal{};
    for (std::uint32_t k = 0; k < keys.size(); ++k) order_[smaller[k] + equal[smaller[k]]++] = k;
  }

  /// Sorts keys of at most `bits` bits with a bitmap. Returns false if keys repeat, the bitmap would be too large, or
  /// the CPU lacks popcnt.
  [[nodiscard]] bool order_by_bitmap(std::span<const std::uint32_t> keys, unsigned bits) {
    constexpr std::size_t kMaxWordsPerKey = 6;  // With more bitmap words per key, the radix sort is faster.
    const std::size_t words = ((std::size_t{1} << bits) + 63) / 64;
#ifdef __x86_64__
    if (!__builtin_cpu_supports("popcnt")) return false;
#endif
    return words <= std::min(kMaxBitmapWords, kMaxWordsPerKey * keys.size()) &&
           rank_keys_by_bitmap(keys, words, order_);
  }

  void order_by_radix_sort(std::span<const std::uint32_t> keys, unsigned bits) {
    constexpr unsigned kMostBits = 11;
    const unsigned affordable = std::min(static_cast<unsigned>(std::bit_width(keys.size())) + 1, kMostBits);
    const unsigned passes = (bits + affordable - 1) / affordable;
    const unsigned width = (bits + passes - 1) / passes;
    const std::uint32_t mask = (1U << width) - 1;
    std::array<std::uint32_t, std::size_t{1} << kMostBits> next;
    std::iota(order_.data(), order_.data() + keys.size(), 0U);
    for (unsigned shift = 0; shift < bits; shift += width) {
      std::fill_n(next.begin(), mask + 1, 0U);
      for (const std::uint32_t key : keys) ++next[key >> shift & mask];
      std::exclusive_scan(next.begin(), next.begin() + mask + 1, next.begin(), 0U);
      order_.swap(previous_order_);
      for (const std::uint32_t k : std::span(previous_order_).first(keys.size()))
        order_[next[keys[k] >> shift & mask]++] = k;
    }
  }

  std::vector<std::uint32_t> order_;
  std::vector<std::uint32_t> previous_order_;
};

/// Reusable memory of one worker.
struct Scratch {
  RowSorter sorter;
  std::vector<float> values;
  std::vector<RowIndex> columns;
  std::vector<std::int64_t> times;
};

/// The entries of one row. All but columns may be empty.
struct RowSpans {
  std::span<RowIndex> columns;
  std::span<float> values;
  std::span<std::int64_t> times;
  std::span<std::uint32_t> places;
};

[[nodiscard]] RowSpans row_of(GroupedEntries& entries, std::size_t row) {
  const EntryIndex first = entries.matrix.offsets[row];
  const EntryIndex count = entries.matrix.offsets[row + 1] - first;
  const auto part_of = [&]<class T>(std::vector<T>& all) {
    return all.empty() ? std::span<T>{} : std::span(all).subspan(first, count);
  };
  return {part_of(entries.matrix.columns), part_of(entries.matrix.values), part_of(entries.times.times),
          part_of(entries.times.places)};
}

template <class T>
void reorder(std::span<T> row, std::span<const std::uint32_t> order, std::vector<T>& copy) {
  copy.assign(row.begin(), row.end());
  for (std::size_t i = 0; i < row.size(); ++i) row[i] = copy[order[i]];
}

/// Of an order by column, puts each run of one column in the order of times.
void order_repeats_by_time(std::span<std::uint32_t> order, const RowSpans& row) {
  for (auto first = order.begin(); first != order.end();) {
    const auto last =
        std::find_if(first + 1, order.end(), [&](std::uint32_t k) { return row.columns[k] != row.columns[*first]; });
    if (last - first > 1)
      std::ranges::sort(first, last, {}, [&](std::uint32_t k) { return std::pair(row.times[k], k); });
    first = last;
  }
}

/// Sorts one row by column, and by time where it has times; what is equal keeps its order.
void sort_row(const RowSpans& row, bool by_time, Scratch& scratch) {
  if (row.times.empty() && std::ranges::is_sorted(row.columns)) return;
  const std::span<std::uint32_t> order = scratch.sorter.order(row.columns);
  if (!row.values.empty() && !by_time) reorder(row.values, order, scratch.values);
  if (!row.times.empty()) {
    order_repeats_by_time(order, row);
    reorder(row.times, order, scratch.times);
  }
  if (!row.places.empty()) std::ranges::copy(order, row.places.begin());
  if (!row.values.empty() && by_time) reorder(row.values, order, scratch.values);
  reorder(row.columns, order, scratch.columns);
}

[[nodiscard]] EntryIndex count_repeats(std::span<const RowIndex> columns) {
  EntryIndex repeats = 0;
  for (std::size_t i = 1; i < columns.size(); ++i) repeats += columns[i] == columns[i - 1] ? 1 : 0;
  return repeats;
}

/// Sorts all rows; returns the number of entries that repeat the pair before them.
[[nodiscard]] EntryIndex sort_rows(GroupedEntries& entries, bool by_time, ThreadPool& pool) {
  std::vector<Scratch> scratches(pool.size());
  std::atomic<EntryIndex> repeats{0};
  pool.parallel_for(entries.matrix.rows, kRowsAtATime, [&](std::size_t begin, std::size_t end, unsigned worker) {
    EntryIndex found = 0;
    for (std::size_t row = begin; row < end; ++row) {
      const RowSpans own = row_of(entries, row);
      sort_row(own, by_time, scratches[worker]);
      found += count_repeats(own.columns);
    }
    repeats.fetch_add(found, std::memory_order_relaxed);
  });
  return repeats.load();
}

[[noreturn]] void refuse_first_repeat(const CompressedMatrix& matrix) {
  for (RowIndex row = 0; row < matrix.rows; ++row) {
    const std::span<const RowIndex> columns = matrix.view().row_columns(row);
    const auto repeat = std::ranges::adjacent_find(columns);
    if (repeat != columns.end()) throw PairError(row, *repeat, " occurs more than once");
  }
  CONCERTO_CHECK(false, "a repeated pair was counted");
  std::abort();
}

/// Merges one sorted row to its front; returns what is left of it.
[[nodiscard]] EntryIndex merge_row(const RowSpans& row, const MergeRule& rule) {
  const std::span<RowIndex> columns = row.columns;
  const std::span<float> values = row.values;
  if (count_repeats(columns) == 0) return columns.size();
  EntryIndex kept = 0;
  for (std::size_t i = 0; i < columns.size(); ++kept) {
    const RowIndex column = columns[i];
    double sum = 0.0;
    float last = 1.0F;
    bool is_shown = true;
    for (; i < columns.size() && columns[i] == column; ++i) {
      if (values.empty()) continue;
      last = values[i];
      is_shown = is_shown && EventWeights::is_shown(last);
      sum += static_cast<double>(last);
    }
    columns[kept] = column;
    if (!row.times.empty()) row.times[kept] = row.times[i - 1];
    if (!row.places.empty()) row.places[kept] = row.places[i - 1];
    if (values.empty()) continue;
    values[kept] = rule.duplicates == Duplicates::kSum ? static_cast<float>(sum) : last;
    if (rule.keeps_marks) values[kept] = EventWeights::marked(values[kept], is_shown);
  }
  return kept;
}

/// Lists the entries that merging the sorted rows will remove.
std::vector<MergedEntry> entries_to_merge(const GroupedEntries& entries, const MergeRule& rule, EntryIndex repeats) {
  const CompressedRows rows = entries.matrix.view();
  std::vector<MergedEntry> merged;
  merged.reserve(repeats);
  for (RowIndex row = 0; row < rows.rows; ++row) {
    for (EntryIndex e = rows.offsets[row]; e + 1 < rows.offsets[row + 1]; ++e) {
      if (rows.columns[e] != rows.columns[e + 1]) continue;
      const EntryIndex pair = e - merged.size();
      float value = rows.value(e);
      if (!merged.empty() && merged.back().entry == pair) {
        const float before = merged.back().value;
        const bool is_shown = EventWeights::is_shown(before) && EventWeights::is_shown(value);
        if (rule.duplicates == Duplicates::kSum) value += before;
        if (rule.keeps_marks) value = EventWeights::marked(value, is_shown);
      }
      merged.push_back({entries.times.times[e], pair, value});
    }
  }
  return merged;
}

/// The sum of finite values may be none.
void check_sums(const CompressedMatrix& matrix, RowIndex row, EntryIndex kept) {
  const EntryIndex first = matrix.offsets[row];
  for (EntryIndex e = first; e < first + kept; ++e) {
    if (!std::isfinite(matrix.values[e]))
      throw PairError(row, matrix.columns[e], ": the sum of the values overflows a 32-bit float");
  }
}

/// Closes the gaps behind merged rows. Serial: it moves memory forward in place.
void close_gaps(GroupedEntries& entries, std::span<const EntryIndex> kept) {
  CompressedMatrix& matrix = entries.matrix;
  EntryIndex target = 0;
  for (RowIndex row = 0; row < matrix.rows; ++row) {
    const auto source = static_cast<std::ptrdiff_t>(matrix.offsets[row]);
    const auto count = static_cast<std::ptrdiff_t>(kept[row]);
    const auto place = static_cast<std::ptrdiff_t>(target);
    const auto move_row = [&](auto& all) {
      if (!all.empty() && place != source) std::copy_n(all.begin() + source, count, all.begin() + place);
    };
    move_row(matrix.columns);
    move_row(matrix.values);
    move_row(entries.times.times);
    move_row(entries.times.places);
    matrix.offsets[row] = target;
    target += kept[row];
  }
  matrix.offsets[matrix.rows] = target;
  truncate_array(matrix.columns, target);
  truncate_array(matrix.values, target);
  truncate_array(entries.times.times, target);
  truncate_array(entries.times.places, target);
}

}  // namespace

MergeRule MergeRule::of_held_out(const DataSpec& options) {
  return {.duplicates = options.duplicates, .use_values = options.use_values, .keeps_marks = options.shows_events()};
}

MergeRule MergeRule::of_training(const DataSpec& options, bool keeps_places) {
  MergeRule rule = of_held_out(options);
  rule.keeps_merged = options.keep_times && options.keeps_merged;
  rule.keeps_places = options.keep_times && keeps_places;
  rule.by_time = options.by_time || options.duplicates != Duplicates::kLast || !options.use_values;
  if (options.half_life_seconds > 0.0) {
    rule.use_values = true;
    if (!options.use_values && rule.duplicates == Duplicates::kSum) rule.duplicates = Duplicates::kLast;
  }
  return rule;
}

EntryIndex sort_and_merge(GroupedEntries& entries, const MergeRule& rule, ThreadPool& pool) {
  CompressedMatrix& matrix = entries.matrix;
  const EntryIndex repeats = sort_rows(entries, rule.by_time, pool);
  if (repeats == 0 || rule.duplicates == Duplicates::kKeep) return 0;
  entries.spare = {};
  if (rule.duplicates == Duplicates::kError) refuse_first_repeat(matrix);
  if (rule.duplicates == Duplicates::kSum && rule.use_values && matrix.values.empty()) {
    matrix.values.assign(matrix.columns.size(), 1.0F);  // from here on they count
  }
  if (rule.keeps_merged && !entries.times.empty()) entries.times.merged = entries_to_merge(entries, rule, repeats);
  std::vector<EntryIndex> kept(matrix.rows);
  pool.parallel_for(matrix.rows, kRowsAtATime, [&](std::size_t begin, std::size_t end, unsigned) {
    for (std::size_t row = begin; row < end; ++row) {
      kept[row] = merge_row(row_of(entries, row), rule);
      if (rule.duplicates == Duplicates::kSum && !matrix.values.empty()) {
        check_sums(matrix, static_cast<RowIndex>(row), kept[row]);
      }
    }
  });
  close_gaps(entries, kept);
  return repeats;
}

}  // namespace concerto
