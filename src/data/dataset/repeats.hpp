// Entries whose pair of user and item has a newer entry in the same file. They go before anything is filtered or split:
// else an older entry would count where the newer one is below a minimum or in another part.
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

/// Whether a pair of user and item occurred more than once.
[[nodiscard]] inline bool met_repeats(const BuildCounts& counts) noexcept {
  return counts.merged_duplicates + counts.held_out_merged + counts.held_out_known > 0;
}

}  // namespace concerto
