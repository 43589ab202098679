// Held-out and dropped entries whose user or item has no row in the training data.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "data/spill/spilled_ids.hpp"

namespace concerto::spill {

/// A file, and the training rows of its ids.
struct FileRows {
  const SpilledRatings* file;
  const RowLookup* users;
  const RowLookup* items;
};

/// Appends the entries that have rows to `known`, in those rows. The others go to `unknown`, with their times.
/// With `skips_shown`, entries with the mark of EventWeights::is_shown are left out.
void divide_by_rows(const EntryFile& entries, const FileRows& rows, EntryFile& known, EntryFile& unknown,
                    const Workspace& space, bool skips_shown = false);

/// Merges duplicates and writes the rest, a bucket of users at a time. Returns how many entries the team has left.
/// All members get the same `visits`.
EntryIndex merge_unknown_entries(const EntryFile& entries, const FileRows& rows, const DatasetOptions& options,
                                 prepared::PartWriter& files, std::vector<VisitEntry>& visits, const Workspace& space);

/// Returns the distinct pairs of the whole team with their ids, on the members that want them.
[[nodiscard]] RawRatings collect_pairs(const EntryFile& entries, const SpilledRatings& file, bool wants_them,
                                       const Workspace& space);

/// See BuildCounts::filtered_items.
[[nodiscard]] std::vector<std::string> filtered_items(const EntryFile& dropped, const SpilledRatings& file,
                                                      const SpilledIds& items, const Workspace& space);

}  // namespace concerto::spill
