// Maps the ids of a file to rows: new ones for the training data, and existing ones for other files.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "concerto/data/id_map.hpp"

#include "data/build/id_ranks.hpp"
#include "data/build/lines.hpp"

namespace concerto::builder {

/// Returns whether `count` rows are implausibly many for `entries` interactions. Such an index or size is more likely a
/// hash, a database key or a mistake, and its factor matrix would not fit in memory.
[[nodiscard]] bool is_implausible_row_count(std::uint64_t count, EntryIndex entries) noexcept;

/// Returns whether so few of `count` possible indices are `used` that the ids are more likely database keys.
[[nodiscard]] constexpr bool are_sparse_ids(std::uint64_t count, std::uint64_t used) noexcept {
  return count > 10'000 && 100 * used < count;
}

/// The result of looking up the ids of another file, such as a test file, in the training data. `lookup` maps the ids
/// that this worker owns to training rows.
struct FoundIds {
  RowLookup lookup;
  IdMatch match;  ///< The match counts for the whole file.
};

/// Assigns the rows of the training data's users or items. It plays the role of an `IdMap`, but its string ids may be
/// on disk. Each worker holds only the ids that it owns, so all workers must call each function together, except
/// for the inline accessors.
class RowIds {
 public:
  /// Decides whether the ids are indices, other integers or labels, and gives rows to those in `training`, the training
  /// interactions of `file`. `file` must outlive this object. Throws Error{kBadInput} if the ids do not fit a declared
  /// count or `options.ids`, or if indices would need implausibly many rows and their count is not declared.
  RowIds(Side side, const Lines& file, const EntryColumns& training, const DataSpec& options, const Workspace& space);

  /// Returns the number of rows across all workers. `used` counts only those with interactions.
  [[nodiscard]] RowIndex size() const noexcept { return size_; }
  [[nodiscard]] RowIndex used() const noexcept { return used_; }
  /// Returns the mapping from this worker's own ids to rows. `is_used` takes the same ids.
  [[nodiscard]] const RowLookup& lookup() const noexcept { return lookup_; }
  [[nodiscard]] bool is_used(std::uint32_t id) const noexcept {
    return (used_indices_ ? *used_indices_ : lookup_.ranks).rank(id) != kNoRow;
  }
  /// Returns the result of `Lines::named_in` for the training interactions. Call this only once.
  [[nodiscard]] NamedIds take_named() noexcept { return std::move(named_); }
  /// Returns the id of a row, for error messages. Takes linear time.
  [[nodiscard]] std::string text(RowIndex row) const;

  /// Finds the rows of the ids in another file, as `concerto::look_up` does.
  [[nodiscard]] FoundIds look_up(const Lines& other) const;

  /// The number of sections in a stored id map. Each is the concatenation of what `write_section` produces on all
  /// workers, in worker order.
  static constexpr std::size_t kSections = 3;
  void write_section(std::size_t section, const prepared::IdSink& write) const;
  /// Builds the id map of a single process in memory. All ids count as used.
  [[nodiscard]] IdMap id_map() const;

 private:
  struct FoundId {
    RowIndex row = kNoRow;
    RowIndex is_used = 0;
  };
  [[nodiscard]] std::vector<FoundId> find(const std::vector<std::string>& ids, LabelFinder& finder) const;

  Side side_;
  const Lines* file_;
  const Workspace* space_;
  data::Team team_;
  NamedIds named_;
  std::uint32_t first_;  ///< The value to add to a number in the file's column to get the original id.
  IdKind kind_ = IdKind::kLabel;
  RowLookup lookup_;
  /// The indices that have interactions. Set only for `IdKind::kIndex`, where unused indices have rows too.
  std::optional<IdRanks> used_indices_;
  RowIndex size_ = 0;
  RowIndex used_ = 0;
};

/// Finds the rows that `map` has for the ids on one side of a single process's lines.
[[nodiscard]] FoundIds look_up(const Lines& file, Side side, const IdMap& map, const Workspace& space);
/// Finds the rows that `map` has for the ids of `column`. Each distinct id is looked up once.
[[nodiscard]] RowLookup look_up(const IdColumn& column, const IdMap& map, ThreadPool& pool);

/// Replaces each id with its row. All of them must have one.
void replace_by_rows(std::vector<std::uint32_t>& ids, const RowLookup& lookup, ThreadPool& pool);

}  // namespace concerto::builder
