// The rules by which one entry of a pair replaces or cancels another one in the same file.
//
// Replaced entries go before anything is filtered or split. Otherwise an older entry would count where the newer one is
// below a minimum or in another part. Returns are netted after the split, so that a later one does not change the past.
#pragma once

#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"

#include "data/dataset/split.hpp"

namespace concerto {

/// Do times decide which of several equal pairs counts?
[[nodiscard]] inline bool is_newest_kept(const RawRatings& raw, const DatasetOptions& options) noexcept {
  return options.duplicates == Duplicates::kLast && options.by_time && options.use_values && !raw.values.empty() &&
         !raw.times.empty();
}

/// Marks each entry that a newer one replaces as dropped. Among equal times, the one read later is newer. This takes
/// nine bytes for each entry while it works.
[[nodiscard]] std::vector<Part> older_entries(const RawRatings& raw, ThreadPool& pool);

/// Takes them out. Returns how many there were.
EntryIndex keep_newest(RawRatings& raw, ThreadPool& pool);

[[nodiscard]] bool has_returns(std::span<const float> values, const DatasetOptions& options);

/// Subtracts the negative values in one part from the other values of their pairs, beginning with the latest entry
/// before the return. Drops the returns and the entries that have nothing left, and returns their number.
EntryIndex net_returns(const RawRatings& raw, std::span<float> values, std::vector<Part>& parts, Part part,
                       ThreadPool& pool);

/// With DatasetOptions::hides_rejected, forgets the dropped events of weight 0 whose pair has a later event that
/// counts.
void forget_overridden(const RawRatings& raw, const DatasetOptions& options, std::vector<Part>& parts,
                       ThreadPool& pool);

/// Whether a pair of user and item occurred more than once.
[[nodiscard]] inline bool met_repeats(const BuildCounts& counts) noexcept {
  return counts.merged_duplicates + counts.held_out_merged + counts.held_out_known > 0;
}

}  // namespace concerto
