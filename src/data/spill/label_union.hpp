// Merges the string ids of the items that the workers of a team have found in their shares of the input.
#pragma once

#include <cstdint>
#include <vector>

#include "data/spill/label_file.hpp"
#include "data/spill/workspace.hpp"

namespace concerto::spill {

/// Returns the sorted union of the labels of all workers. `own` must be sorted. All workers must call this together.
[[nodiscard]] LabelFile unite_labels(const LabelFile& own, const Workspace& space);

/// Returns the position in `all` of each label of `own`. Both must be sorted, and `all` must contain `own`.
[[nodiscard]] std::vector<std::uint32_t> locate_labels(const LabelFile& all, const LabelFile& own);

}  // namespace concerto::spill
