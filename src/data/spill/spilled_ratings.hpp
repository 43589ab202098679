// A text file, read as read_ratings reads it, with its entries and its string ids on disk.
#pragma once

#include <filesystem>
#include <string>

#include "data/dataset/pair_hash.hpp"
#include "data/spill/user_ranges.hpp"

namespace concerto::spill {

struct SpilledRatings {
  RawRatings about;       ///< all but the entries and the labels
  EntryFile entries;      ///< All lines of this member's users.
  LabelFile user_labels;  ///< What IdColumn::labels would hold, but only for these users.
  LabelFile item_labels;  ///< All members have all items.
  IdTables tables{};
  IdBorders borders{};    ///< of the users
  EntryIndex parsed = 0;  ///< The number of lines in this member's share of the text.

  [[nodiscard]] const IdColumn& column(Side side) const noexcept {
    return side == Side::kUsers ? about.users : about.items;
  }
  [[nodiscard]] const LabelFile& labels(Side side) const noexcept {
    return side == Side::kUsers ? user_labels : item_labels;
  }
  /// The id that a number in `entries` stands for.
  [[nodiscard]] std::string id_text(Side side, std::uint32_t value) const;
  [[nodiscard]] data::ColumnHashes hashes(Side side) const;
};

/// Plans the memory of `space` for a file with these `tables` and `entries`, and for `other`, which may be null.
void plan_beside(const IdTables& tables, EntryIndex entries, const SpilledRatings* other, Workspace& space);

/// Plans the memory of `space` for this file and for `other`, one that was read before, or null.
[[nodiscard]] SpilledRatings read_spilled(const std::filesystem::path& path, ReadOptions options,
                                          const SpilledRatings* other, Workspace& space);

}  // namespace concerto::spill
