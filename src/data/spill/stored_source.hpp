// A source of interactions that need no parsing because they come from a prepared directory. Each worker reads only its
// share.
#pragma once

#include <functional>
#include <string_view>

#include "data/spill/spilled_ratings.hpp"

namespace concerto::spill {

struct StoredSource {
  using VisitBatch = std::function<void(RawRatings)>;

  RawRatings metadata;  ///< Everything except the interactions and the labels.
  /// Calls its argument for each batch of this worker's share, in order. A string id is represented by its position
  /// among the sorted labels.
  std::function<void(const VisitBatch&)> for_each_batch;
  /// Calls its last argument for each label in a range of positions, in order. The range may extend beyond the last
  /// label.
  std::function<void(Side, RowRange, const std::function<void(std::string_view)>&)> for_each_label;
};

/// Copies the interactions of `source` to temporary files, like the overload of `read_spilled` that parses a file.
[[nodiscard]] SpilledRatings read_spilled(const StoredSource& source, const SpilledRatings* other, Workspace& space);

}  // namespace concerto::spill
