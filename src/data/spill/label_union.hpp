// Merges the string ids of the items that the members of a team have found in their shares.
#pragma once

#include <cstdint>
#include <vector>

#include "data/spill/label_file.hpp"
#include "data/spill/workspace.hpp"

namespace concerto::spill {

/// Returns the distinct labels of all members. The labels of the argument and of the result ascend.
[[nodiscard]] LabelFile unite_labels(const LabelFile& own, const Workspace& space);

/// Returns the position in `all` of each label of `own`.
[[nodiscard]] std::vector<std::uint32_t> positions_in(const LabelFile& all, const LabelFile& own);

}  // namespace concerto::spill
