// Converts entries in file order to compressed rows: groups them by row, sorts them by column, and merges duplicates.
// The ids have already been replaced by row numbers.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/pages.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/data/ratings.hpp"

#include "data/team/team.hpp"

namespace concerto {

/// Entries as parallel arrays in file order. `values` is empty if every entry counts as 1, and `times` is empty if only
/// the file order matters.
struct RowEntries {
  std::vector<RowIndex> rows;
  std::vector<RowIndex> columns;
  std::vector<float> values;
  std::vector<std::int64_t> times;
};

/// Arrays with one element per entry whose contents are no longer needed. Reusing them avoids clearing new memory.
struct SpareArrays {
  std::vector<RowIndex> columns;
  std::vector<float> values;
};

/// Entries grouped by row, with their times if there are any. Sorting fills in `times.places` if the caller has
/// allocated it.
struct GroupedEntries {
  CompressedMatrix matrix;
  EntryTimes times;
  SpareArrays spare = {};  ///< Input arrays that `group_by_row` may leave over. Merging frees them.
};

/// Cuts an array to at most `count` elements and frees the rest. A large array is not copied for that.
template <class T>
void truncate_array(std::vector<T>& array, std::size_t count) {
  constexpr std::size_t kLarge = std::size_t{1} << 20U;
  if (count >= array.size()) return;
  if (count >= kLarge) clear_pages(array.data() + count, (array.size() - count) * sizeof(T));
  array.resize(count);
  if (count < kLarge) array.shrink_to_fit();
}

/// The rule for merging duplicate pairs. `pair_text(row, column)` names a pair in an error message.
struct MergeRule {
  Duplicates duplicates = Duplicates::kLast;
  bool use_values = true;  ///< If false, summing duplicates does not create values.
  std::function<std::string(RowIndex row, RowIndex column)> pair_text;
  bool keeps_merged = false;  ///< Whether to fill EntryTimes::merged.
  bool by_time = true;        ///< Whether times order the values of a pair. Otherwise they keep the order of the file.
  bool keeps_marks = false;   ///< Whether the values have the marks of EventWeights::is_shown.
};

/// Returns the rule for the training set, whose values may be weighted by age.
[[nodiscard]] inline MergeRule rule_of_training(MergeRule rule, const DatasetOptions& options) {
  rule.keeps_marks = options.shows_events();
  rule.keeps_merged = options.keep_times && options.keeps_merged;
  rule.by_time = options.by_time || options.duplicates != Duplicates::kLast || !options.use_values;
  if (options.half_life_seconds > 0.0) {
    rule.use_values = true;
    if (!options.use_values && rule.duplicates == Duplicates::kSum) rule.duplicates = Duplicates::kLast;
  }
  return rule;
}

/// Groups entries by row. Within a row, entries keep their input order if they have values or times. Otherwise the
/// order is unspecified, because duplicates are indistinguishable. Consumes `entries` array by array. The extra peak
/// memory is about 4 bytes per entry with values, 8 with times, and otherwise 64 MiB or about 1 % per thread.
[[nodiscard]] GroupedEntries group_by_row(RowEntries entries, RowIndex rows, RowIndex column_count, ThreadPool& pool);

/// Like `group_by_row`, but always keeps the input order within a row, which takes at least 4 extra bytes per entry.
[[nodiscard]] GroupedEntries group_stably(RowEntries entries, RowIndex rows, RowIndex column_count, ThreadPool& pool);

/// Sorts every row stably by column and then by time, if there are times. Merges duplicates as `rule` says, and gives a
/// merged entry the latest time. Returns the number of entries removed.
EntryIndex sort_and_merge(GroupedEntries& entries, const MergeRule& rule, ThreadPool& pool);

/// Returns counts[part][key], the number of times that `key` occurs in each of `parts` equal pieces of `keys`. The low
/// `shift` bits of each key are dropped first.
[[nodiscard]] std::vector<std::vector<EntryIndex>> count_keys(std::span<const RowIndex> keys, RowIndex key_count,
                                                              std::size_t parts, ThreadPool& pool, unsigned shift = 0);
/// Returns the number of pieces to count in. With more than one, all counts take at most two bytes per counted key.
[[nodiscard]] std::size_t counting_parts(std::size_t keys, RowIndex key_count, const ThreadPool& pool);
/// Returns the `key_count + 1` prefix sums of the counts of all pieces.
[[nodiscard]] std::vector<EntryIndex> offsets_of(const std::vector<std::vector<EntryIndex>>& counts,
                                                 RowIndex key_count);

/// Replaces each count by the position of its first entry. Within a row, the entries of piece p follow those of p - 1.
void counts_to_cursors(std::vector<std::vector<EntryIndex>>& counts, std::span<const EntryIndex> offsets);

/// For each i of the piece in order, writes `value_of(i)` at the cursor of keys[i] >> shift, and advances the cursor.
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

/// Like `transpose(matrix, pool)`, but reuses the `spare` arrays that have the right size.
[[nodiscard]] CompressedMatrix transpose(const CompressedRows& matrix, SpareArrays spare, ThreadPool& pool);

}  // namespace concerto
