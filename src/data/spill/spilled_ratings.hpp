// A file of text, read as read_ratings reads it, with its entries on a disk.
#pragma once

#include <filesystem>

#include "data/spill/entry_file.hpp"
#include "data/spill/workspace.hpp"

namespace concerto::spill {

struct SpilledRatings {
  RawRatings about;  ///< all but the entries
  EntryFile entries;
  IdTables tables;
};

/// Plans the memory of `space` for this file and for `other`, one that was read before, or null.
[[nodiscard]] SpilledRatings read_spilled(const std::filesystem::path& path, ReadOptions options,
                                          const SpilledRatings* other, Workspace& space);

}  // namespace concerto::spill
