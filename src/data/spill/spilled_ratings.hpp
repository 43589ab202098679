// A text file, read as read_ratings reads it, with its entries and its string ids on disk.
#pragma once

#include <filesystem>
#include <string>

#include "data/spill/entry_file.hpp"
#include "data/spill/label_file.hpp"
#include "data/spill/workspace.hpp"

namespace concerto::spill {

struct SpilledRatings {
  RawRatings about;       ///< all but the entries and the labels
  EntryFile entries;      ///< this member's share, in the numbers of the whole file
  LabelFile user_labels;  ///< what IdColumn::labels would hold
  LabelFile item_labels;
  IdTables tables;

  [[nodiscard]] const IdColumn& column(Side side) const noexcept {
    return side == Side::kUsers ? about.users : about.items;
  }
  [[nodiscard]] const LabelFile& labels(Side side) const noexcept {
    return side == Side::kUsers ? user_labels : item_labels;
  }
  /// The id that a number in `entries` stands for.
  [[nodiscard]] std::string id_text(Side side, std::uint32_t value) const;
};

/// Plans the memory of `space` for this file and for `other`, one that was read before, or null.
[[nodiscard]] SpilledRatings read_spilled(const std::filesystem::path& path, ReadOptions options,
                                          const SpilledRatings* other, Workspace& space);

}  // namespace concerto::spill
