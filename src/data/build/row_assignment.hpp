// Assigns a matrix row to each user id and item id of the training data.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "base/thread_pool.hpp"
#include "data/build/id_ranks.hpp"
#include "data/dataset.hpp"

namespace concerto {

/// The settings that differ between the user column and the item column.
struct IdColumnSettings {
  const char* name;        // "user" or "item", for messages.
  const char* key;         // The configuration key that declares the number of ids.
  std::uint64_t declared;  // The number of ids according to the configuration, or 0.
  RowIndex shape;          // The number of ids according to the file's header, or 0.
  std::uint64_t stream;    // The random stream that shuffles the rows.
  IdRule rule;
};

struct AssignedRows {
  IdMap map;
  RowLookup lookup;
};

[[nodiscard]] IdColumnSettings id_column_settings(Side side, const RawRatings& raw, const DatasetOptions& options);

/// Returns whether `count` rows are implausibly many for `entries` interactions. Such an index or size is more likely a
/// hash, a database key or a mistake, and its factor matrix would not fit in memory.
[[nodiscard]] bool is_implausible_row_count(std::uint64_t count, EntryIndex entries) noexcept;

/// Returns whether so few of `count` possible indices are `used` that the ids are more likely database keys.
[[nodiscard]] constexpr bool are_sparse_ids(std::uint64_t count, std::uint64_t used) noexcept {
  return count > 10'000 && 100 * used < count;
}

struct IdKindChoice {
  IdKind kind = IdKind::kIndex;
  RowIndex indices = 0;  ///< The number of rows, if the kind is `IdKind::kIndex`.
};

/// Decides whether the ids are indices, other integers or labels. `column` must contain every id of the `entries`
/// training interactions at least once. Throws Error{kBadInput} if the ids do not fit a declared count or `role.rule`,
/// or if indices would need implausibly many rows (see `is_implausible_row_count`) and the configuration does not
/// declare that count.
[[nodiscard]] IdKindChoice choose_id_kind(const IdColumn& column, EntryIndex entries, const IdColumnSettings& role,
                                          ThreadPool& pool);
/// Decides the kind of numeric ids that lie in `range`, like `choose_id_kind`. `are_dense_below(count)` must return the
/// negation of `are_sparse_ids` for these ids.
[[nodiscard]] IdKindChoice choose_numeric_ids(IdRange range, EntryIndex entries, const IdColumnSettings& role,
                                              const std::function<bool(std::uint64_t)>& are_dense_below);

/// Calls `choose_id_kind` and assigns a row to each id. If `may_take_labels` is set, the labels of `column` may be
/// freed.
[[nodiscard]] AssignedRows assign_rows(IdColumn& column, EntryIndex entries, bool may_take_labels,
                                       const IdColumnSettings& role, ThreadPool& pool);

/// Replaces each id with its row, or with `kNoRow` if it has none.
void replace_by_rows(std::vector<std::uint32_t>& ids, const RowLookup& lookup, ThreadPool& pool);

}  // namespace concerto
