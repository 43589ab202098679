// The rules by which an interaction replaces or cancels another one for the same user-item pair in the same file.
//
// Replaced interactions are removed before any filtering or splitting. Otherwise an older interaction would count if
// the newer one were below a minimum value or held out. Returns (negative values, as for returned purchases) are
// subtracted after the split, so that a later return does not change the past.
#pragma once

#include <vector>

#include "base/thread_pool.hpp"
#include "data/build/split.hpp"
#include "data/dataset.hpp"

namespace concerto {

/// Returns `Part::kDropped` for each interaction that a newer one replaces, and `Part::kTrain` for the others. If times
/// are equal, the one read later is newer. Temporarily uses nine bytes per interaction.
[[nodiscard]] std::vector<Part> mark_replaced_entries(const RawRatings& raw, ThreadPool& pool);

/// Removes the interactions that newer ones replace, and returns their number.
EntryIndex keep_newest(RawRatings& raw, ThreadPool& pool);

[[nodiscard]] bool has_returns_or_zeros(std::span<const float> values, const DataSpec& options);

/// Subtracts each return (a negative value) among the training entries from the other values of the same pair, starting
/// with the latest interaction before the return. Drops the returns, the zeros and the fully canceled interactions, and
/// returns the number dropped.
EntryIndex subtract_returns(const RawRatings& raw, std::span<float> values, std::vector<Part>& parts, ThreadPool& pool);

/// If `DataSpec::hides_rejected` is true, marks an event of weight 0 (a dislike) as `Part::kForgotten` if a later
/// event of the same pair overrides it.
void forget_overridden_dislikes(const RawRatings& raw, const DataSpec& options, std::vector<Part>& parts,
                                ThreadPool& pool);

/// Marks the training lines whose values `options` do not accept as `Part::kDropped`, or shown events as
/// `Part::kForgotten`. Without `values`, each line has the value 1.
void drop_by_value(std::span<const float> values, const DataSpec& options, std::vector<Part>& parts);

/// Applies all these rules, in the builder's order, to lines in memory that are not split. Returns `Part::kTrain` for
/// each line that counts, and leaves in `raw.values` what the returns have left of it.
[[nodiscard]] std::vector<Part> apply_value_rules(RawRatings& raw, const DataSpec& options, ThreadPool& pool);

/// Whether a pair of user and item occurred more than once.
[[nodiscard]] inline bool found_duplicate_pairs(const BuildCounts& counts) noexcept {
  return counts.merged_duplicates + counts.held_out_merged + counts.held_out_known > 0;
}

}  // namespace concerto
