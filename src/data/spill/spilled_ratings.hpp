// Reads an input file like `read_ratings`, but keeps its interactions and string ids on disk.
#pragma once

#include <filesystem>
#include <string>

#include "data/pair_hash.hpp"
#include "data/spill/user_ranges.hpp"

namespace concerto::spill {

struct SpilledRatings {
  RawRatings metadata;    ///< Everything except the interactions and the labels.
  EntryFile entries;      ///< All interactions of this worker's users.
  LabelFile user_labels;  ///< The equivalent of `IdColumn::labels`, for this worker's users only.
  LabelFile item_labels;  ///< The labels of all items, on every worker.
  IdMemory tables{};
  IdBorders borders{};    ///< How the users are divided among the workers.
  EntryIndex parsed = 0;  ///< The number of interactions that this worker parsed from its share of the input.

  [[nodiscard]] const IdColumn& column(Side side) const noexcept {
    return side == Side::kUsers ? metadata.users : metadata.items;
  }
  [[nodiscard]] const LabelFile& labels(Side side) const noexcept {
    return side == Side::kUsers ? user_labels : item_labels;
  }
  /// Returns the id that a number in `entries` stands for.
  [[nodiscard]] std::string id_text(Side side, std::uint32_t value) const;
  [[nodiscard]] data::ColumnHashes hashes(Side side) const;
};

/// Calls `space.plan_memory` for a file with `entries` interactions whose id tables need the memory `tables`. Also
/// allows for the file `other`, which may be null.
void plan_memory_for_files(const IdMemory& tables, EntryIndex entries, const SpilledRatings* other, Workspace& space);

/// Reads a file to disk, and plans the memory of `space` for it together with `other`, which is a file that was read
/// earlier or null.
[[nodiscard]] SpilledRatings read_spilled(const std::filesystem::path& path, ReadOptions options,
                                          const SpilledRatings* other, Workspace& space);

}  // namespace concerto::spill
