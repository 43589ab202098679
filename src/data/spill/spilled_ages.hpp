// The times of spilled training data, and the weights that model.half_life derives from them.
#pragma once

#include <cstdint>
#include <vector>

#include "data/spill/selection.hpp"

namespace concerto::spill {

/// Returns enough of the team's times to tell their unit, including the earliest and the latest.
[[nodiscard]] std::vector<std::int64_t> sample_times(const EntryFile& entries, const Workspace& space);

/// Does what data::weigh_by_age does, to the kept entries. Returns the time from which ages are measured.
[[nodiscard]] double weigh_kept_by_age(Selection& selection, std::span<const std::int64_t> sampled_times,
                                       const SpilledRatings& file, const DatasetOptions& options,
                                       const Workspace& space);

}  // namespace concerto::spill
