// Which row each id of the training entries gets.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"

#include "data/dataset/id_ranks.hpp"

namespace concerto {

/// What differs between the two columns of ids.
struct ColumnRole {
  const char* name;        // in messages
  const char* key;         // the configuration key that declares the count
  std::uint64_t declared;  // by the configuration; 0: not declared
  RowIndex shape;          // by the file's header; 0: not declared
  std::uint64_t stream;    // of the row order
  IdRule rule;
};

struct AssignedRows {
  IdMap map;
  RowLookup lookup;
};

[[nodiscard]] ColumnRole role_of(Side side, const RawRatings& raw, const DatasetOptions& options);

/// An index or a size far above the number of entries is more likely a hash, a database key or a mistake than a count,
/// and its table would not fit any memory.
[[nodiscard]] bool is_runaway_count(std::uint64_t count, EntryIndex entries) noexcept;

/// Whether `count` row numbers, of which so many are `used`, are more likely database keys.
[[nodiscard]] constexpr bool are_sparse_ids(std::uint64_t count, std::uint64_t used) noexcept {
  return count > 10'000 && 100 * used < count;
}

struct IdChoice {
  IdKind kind = IdKind::kIndex;
  RowIndex indices = 0;  ///< the number of rows, for IdKind::kIndex
};

/// Decides the kind of ids. `column` has every id of the `entries` training entries, once or more. Throws
/// Error{kBadInput} if the ids do not fit a declared count, and for a runaway count.
[[nodiscard]] IdChoice choose_ids(const IdColumn& column, EntryIndex entries, const ColumnRole& role, ThreadPool& pool);
/// The same for numbers in `range`. `are_dense_below(count)` is the opposite of are_sparse_ids for them.
[[nodiscard]] IdChoice choose_numeric_ids(IdRange range, EntryIndex entries, const ColumnRole& role,
                                          const std::function<bool(std::uint64_t)>& are_dense_below);

/// Calls choose_ids and gives each id its row. `column` may lose its labels if `may_take_labels`.
[[nodiscard]] AssignedRows assign_rows(IdColumn& column, EntryIndex entries, bool may_take_labels,
                                       const ColumnRole& role, ThreadPool& pool);

/// Ids without a row become kNoRow.
void replace_by_rows(std::vector<std::uint32_t>& ids, const RowLookup& lookup, ThreadPool& pool);

}  // namespace concerto
