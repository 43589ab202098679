// From entries in file order to compressed rows: grouped by row, columns ascending, duplicates merged. Ids are no
// longer known here: everything is rows.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "concerto/data/ratings.hpp"

#include "base/system/pages.hpp"
#include "base/team.hpp"
#include "base/thread_pool.hpp"
#include "data/dataset.hpp"

namespace concerto {

/// Entries as parallel arrays in file order; `values` is empty when every entry counts as 1, `times` when that order is
/// all that counts.
struct RowEntries {
  std::vector<RowIndex> rows;
  std::vector<RowIndex> columns;
  std::vector<float> values;
  std::vector<std::int64_t> times;
};

/// Arrays with a number for each entry that are of no more use. Fresh ones would have to be cleared first.
struct SpareArrays {
  std::vector<RowIndex> columns;
  std::vector<float> values;
};

/// Entries grouped by row; times stay beside them where there are any. Their places in a row are filled in by sorting,
/// if there is room for them.
struct GroupedEntries {
  CompressedMatrix matrix;
  EntryTimes times;
  SpareArrays spare = {};  ///< what group_by_row may leave of its input; merging frees it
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

/// What to do with equal pairs. `pair_text(row, column)` names a pair for an error.
struct MergeRule {
  Duplicates duplicates = Duplicates::kLast;
  bool use_values = true;  ///< false: merged entries stay without values even when summed
  std::function<std::string(RowIndex row, RowIndex column)> pair_text;
  bool keeps_merged = false;  ///< Whether to fill EntryTimes::merged.
  bool by_time = true;        ///< Whether times order the values of a pair. Otherwise they keep the order of the file.
  bool keeps_marks = false;   ///< Whether the values have the marks of EventWeights::is_shown.
};

/// Returns the rule for the training set, whose values may be weights of age.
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

/// Groups entries by row. Within a row, entries with values or times keep the order of the input (without either the
/// order does not matter: equal ones cannot be told apart). Consumes `entries` array by array: peak memory is theirs
/// plus 4 bytes an entry with values, 8 with times, and without either 64 MiB or about 1 %.
[[nodiscard]] GroupedEntries group_by_row(RowEntries entries, RowIndex rows, RowIndex column_count, ThreadPool& pool);

/// The same, and all entries of a row keep their order: 4 bytes an entry more.
[[nodiscard]] GroupedEntries group_stably(RowEntries entries, RowIndex rows, RowIndex column_count, ThreadPool& pool);

/// Sorts every row by column, equal columns by time where there are times (stable), and merges duplicates; what is
/// merged has the latest time. Returns how many entries were merged away.
EntryIndex sort_and_merge(GroupedEntries& entries, const MergeRule& rule, ThreadPool& pool);

/// counts[part][key]: how often each key occurs in the part-th of `parts` equal pieces of `keys`. The low `shift`
/// bits of each key are dropped first.
[[nodiscard]] std::vector<std::vector<EntryIndex>> count_keys(std::span<const RowIndex> keys, RowIndex key_count,
                                                              std::size_t parts, ThreadPool& pool, unsigned shift = 0);
/// How many pieces to count in, so that the counts of all pieces take at most about two bytes a key.
[[nodiscard]] std::size_t counting_parts(std::size_t keys, RowIndex key_count, const ThreadPool& pool);
/// Offsets (key_count + 1) of the counts summed over the pieces.
[[nodiscard]] std::vector<EntryIndex> offsets_of(const std::vector<std::vector<EntryIndex>>& counts,
                                                 RowIndex key_count);

/// Turns counts into the first places: those of part p follow those of part p - 1 within each row.
void counts_to_cursors(std::vector<std::vector<EntryIndex>>& counts, std::span<const EntryIndex> offsets);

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

/// transpose(matrix, pool), into `spare` arrays where they have the size.
[[nodiscard]] CompressedMatrix transpose(const CompressedRows& matrix, SpareArrays spare, ThreadPool& pool);

}  // namespace concerto
