// From entries in file order to compressed rows: grouped by row, columns ascending, duplicates merged. Ids are no
// longer known here: everything is rows.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/data/ratings.hpp"

#include "base/system/pages.hpp"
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

/// What to do with equal pairs.
struct MergeRule {
  Duplicates duplicates = Duplicates::kLast;
  bool use_values = true;     ///< false: merged entries stay without values even when summed
  bool keeps_merged = false;  ///< Whether to fill EntryTimes::merged.
  bool keeps_places = false;  ///< Whether to fill EntryTimes::places.
  bool by_time = true;        ///< Whether times order the values of a pair. Otherwise they keep the order of the file.
  bool keeps_marks = false;   ///< Whether the values have the marks of EventWeights::is_shown.

  [[nodiscard]] static MergeRule of_held_out(const DataSpec& options);
  /// Returns the rule for a training set, whose values may be weights of age.
  [[nodiscard]] static MergeRule of_training(const DataSpec& options, bool keeps_places);
};

/// An error about a pair. Its message continues a sentence that begins with the ids of the pair.
struct PairError : Error {
  PairError(RowIndex pair_row, RowIndex pair_column, std::string problem)
      : Error(ErrorCode::kBadInput, std::move(problem), "data.duplicates"), row(pair_row), column(pair_column) {}

  RowIndex row;
  RowIndex column;
};

/// Groups entries by row. Within a row, entries with values or times keep the order of the input (without either the
/// order does not matter: equal ones cannot be told apart). Consumes `entries` array by array: peak memory is theirs
/// plus 4 bytes an entry with values, 8 with times, and without either 64 MiB or about 1 %.
[[nodiscard]] GroupedEntries group_by_row(RowEntries entries, RowIndex rows, RowIndex column_count, ThreadPool& pool);

/// The same, and all entries of a row keep their order: 4 bytes an entry more.
[[nodiscard]] GroupedEntries group_stably(RowEntries entries, RowIndex rows, RowIndex column_count, ThreadPool& pool);

/// Sorts every row by column, equal columns by time where there are times (stable), and merges duplicates; what is
/// merged has the latest time. Returns how many entries were merged away. Throws `PairError`.
EntryIndex sort_and_merge(GroupedEntries& entries, const MergeRule& rule, ThreadPool& pool);

/// transpose(matrix, pool), into `spare` arrays where they have the size.
[[nodiscard]] CompressedMatrix transpose(const CompressedRows& matrix, SpareArrays spare, ThreadPool& pool);

}  // namespace concerto
