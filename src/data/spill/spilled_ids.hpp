// Maps the user or item ids of training data on disk to rows. It plays the role of an `IdMap`, but keeps string ids on
// disk. All workers of a team must call the constructor and `look_up` together. Each worker holds only its own users,
// so for users this also applies to the other functions, except for the inline accessors.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "concerto/data/id_map.hpp"

#include "data/prepared/prepared_writer.hpp"
#include "data/spill/id_counts.hpp"
#include "data/spill/spilled_ratings.hpp"

namespace concerto::spill {

/// The result of looking up the ids of another file, such as a test file, in the training data. `lookup` maps the ids
/// that this worker holds to training rows.
struct FoundIds {
  RowLookup lookup;
  IdMatch match;  ///< The match counts for the whole file.
};

class SpilledIds {
 public:
  /// Assigns the same rows as `assign_rows`. `training` holds the training interactions of `file`. `file` must outlive
  /// this object.
  SpilledIds(Side side, const SpilledRatings& file, const EntryFile& training, const DatasetOptions& options,
             const Workspace& space);

  /// Returns the number of rows across all workers. `used` counts only those with interactions.
  [[nodiscard]] RowIndex size() const noexcept { return size_; }
  [[nodiscard]] RowIndex used() const noexcept { return used_; }
  /// Returns the mapping from the ids in this worker's interactions to rows. `is_used` takes the same ids.
  [[nodiscard]] const RowLookup& lookup() const noexcept { return lookup_; }
  [[nodiscard]] bool is_used(std::uint32_t id) const noexcept {
    return (used_indices_ ? *used_indices_ : lookup_.ranks).rank(id) != kNoRow;
  }
  /// Returns the id of a row, for error messages. Takes linear time.
  [[nodiscard]] std::string text(RowIndex row) const;

  /// Finds the rows of the ids in another file, as `concerto::look_up` does.
  [[nodiscard]] FoundIds look_up(const SpilledRatings& other) const;

  /// The number of sections in a stored id map. For users, each section is the concatenation of what `write_section`
  /// produces on all workers, in worker order. For items, each worker produces the whole section.
  static constexpr std::size_t kSections = 3;
  void write_section(std::size_t section, const prepared::IdSink& write) const;
  /// Builds the complete id map in memory, with the ids of all workers.
  [[nodiscard]] IdMap id_map() const;

 private:
  struct FoundId {
    RowIndex row = kNoRow;
    RowIndex is_used = 0;
  };
  [[nodiscard]] std::vector<FoundId> find(const std::vector<std::string>& ids, LabelFinder& finder) const;

  Side side_;
  const SpilledRatings* file_;
  const Workspace* space_;
  data::Team owners_;
  IdBorders borders_;
  std::uint32_t first_;  ///< The value to add to a number in the file's column to get the original id.
  IdKind kind_ = IdKind::kLabel;
  RowLookup lookup_;
  /// The indices that have interactions. Set only for `IdKind::kIndex`, where unused indices have rows too.
  std::optional<IdRanks> used_indices_;
  RowIndex size_ = 0;
  RowIndex used_ = 0;
};

}  // namespace concerto::spill
