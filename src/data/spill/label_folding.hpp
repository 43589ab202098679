// Merges different spellings of the same whole number, such as "17" and "17.0", among string ids on disk. This is the
// on-disk version of `data::fold_whole_numbers`.
#pragma once

#include <cstdint>
#include <vector>

#include "data/spill/user_ranges.hpp"

namespace concerto::spill {

/// Replaces the sorted `labels` with the sorted list of their merged spellings. Returns the new position of each old
/// label.
[[nodiscard]] std::vector<std::uint32_t> fold_labels(LabelFile& labels, const Workspace& space);

/// Merges the spellings of user ids that are divided among the workers by `borders`. `own` holds this worker's sorted
/// ids, and `lines` has one id for each line that it parsed. A respelled id may belong to another worker, so this
/// function rewrites `lines`. Returns whether any line changed on any worker.
[[nodiscard]] bool fold_labels_of_lines(LabelFile& lines, const LabelFile& own, const IdBorders& borders,
                                        const Workspace& space);

}  // namespace concerto::spill
