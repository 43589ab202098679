// The rows of the users or the items of spilled training data. This takes the place of an IdMap, but leaves string ids
// on disk. A member of a team has only its own users, so all members call the functions for users together.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "concerto/data/id_map.hpp"

#include "data/prepared/prepared_writer.hpp"
#include "data/spill/census.hpp"
#include "data/spill/spilled_ratings.hpp"

namespace concerto::spill {

/// The training rows of the member's ids in another file.
struct FoundIds {
  RowLookup lookup;
  IdMatch match;  ///< of the whole file
};

class SpilledIds {
 public:
  /// Assigns the rows that assign_rows would. `training` has the training entries of `file`, which must outlive this.
  SpilledIds(Side side, const SpilledRatings& file, const EntryFile& training, const DatasetOptions& options,
             const Workspace& space);

  /// These two count the ids of all members.
  [[nodiscard]] RowIndex size() const noexcept { return size_; }
  [[nodiscard]] RowIndex used() const noexcept { return used_; }
  /// These two are for the numbers in this member's entries.
  [[nodiscard]] const RowLookup& lookup() const noexcept { return lookup_; }
  [[nodiscard]] bool is_used(std::uint32_t id) const noexcept {
    return (used_indices_ ? *used_indices_ : lookup_.ranks).rank(id) != kNoRow;
  }
  /// The id of a row, for error messages. Takes linear time.
  [[nodiscard]] std::string text(RowIndex row) const;

  /// Finds the rows of the ids of another file, as concerto::look_up does.
  [[nodiscard]] FoundIds look_up(const SpilledRatings& other) const;

  /// The stored form of the id map has this many sections. Each consists of the bytes of all members in their order.
  static constexpr std::size_t kSections = 3;
  void write_section(std::size_t section, const prepared::IdSink& write) const;
  /// Builds the id map of all members in memory.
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
  std::uint32_t first_;  ///< added to the numbers of the file
  IdKind kind_ = IdKind::kLabel;
  RowLookup lookup_;
  std::optional<IdRanks> used_indices_;  ///< Indices without entries have rows too.
  RowIndex size_ = 0;
  RowIndex used_ = 0;
};

}  // namespace concerto::spill
