// data::fold_whole_numbers for labels on disk.
#pragma once

#include <cstdint>
#include <vector>

#include "data/spill/user_ranges.hpp"

namespace concerto::spill {

/// Replaces `labels`, which ascend, with the ids that they stand for. Returns the new rank for each old one.
[[nodiscard]] std::vector<std::uint32_t> fold_labels(LabelFile& labels, const Workspace& space);

/// The same for users whom the members divide by `borders`, and of whom this one has `own`. An id may move to another
/// member, so this replaces the label of each of the member's `lines`. Returns whether that has changed any member's.
[[nodiscard]] bool fold_labels_of_lines(LabelFile& lines, const LabelFile& own, const IdBorders& borders,
                                        const Workspace& space);

}  // namespace concerto::spill
