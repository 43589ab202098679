// Replaces the ids in interactions with their training rows, and handles the held-out and dropped interactions whose
// user or item has no row.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "data/pair_sample.hpp"
#include "data/spill/spilled_ids.hpp"

namespace concerto::spill {

/// A file and the mappings from its ids to training rows.
struct FileRows {
  const SpilledRatings* file;
  const RowLookup* users;
  const RowLookup* items;
};

/// Replaces the ids in the training interactions `entries` with rows. This is the last step at which a worker has both
/// the interactions and their ids, so it also returns the equivalent of `sample_pairs` for the interactions of all
/// workers. All workers must call this together.
[[nodiscard]] PairSample replace_ids_with_rows(EntryFile& entries, const FileRows& rows, const Workspace& space);

/// Appends the interactions whose user and item both have rows to `known`, with rows in place of ids. Appends the
/// others to `unknown`, with their ids and times. With `skips_shown`, skips the interactions whose event type has the
/// option ":show" (see `EventWeights::is_shown`).
void split_known_and_unknown(const EntryFile& entries, const FileRows& rows, EntryFile& known, EntryFile& unknown,
                             const Workspace& space, bool skips_shown = false);

/// Merges the duplicates in `entries` and writes the result to `files`, one bucket of users at a time. Returns the
/// number of remaining interactions across all workers. If there are timestamps, fills `visits` with the interactions
/// of a sample of the unknown users, which is the same on all workers.
EntryIndex merge_unknown_entries(const EntryFile& entries, const FileRows& rows, const DatasetOptions& options,
                                 prepared::HeldOutWriter& files, std::vector<VisitEntry>& visits,
                                 const Workspace& space);

/// Returns the distinct user-item pairs of all workers with their ids. The result is empty on a worker that passes
/// false for `wants_them`.
[[nodiscard]] RawRatings collect_pairs(const EntryFile& entries, const SpilledRatings& file, bool wants_them,
                                       const Workspace& space);

/// Returns the value of `BuildCounts::filtered_items`, the sorted ids of the dropped items that have no training
/// interactions.
[[nodiscard]] std::vector<std::string> filtered_items(const EntryFile& dropped, const SpilledRatings& file,
                                                      const SpilledIds& items, const Workspace& space);

}  // namespace concerto::spill
