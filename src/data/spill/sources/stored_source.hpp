// Lines that need no parsing, because a prepared directory has them. Each member reads only its share.
#pragma once

#include <functional>
#include <string_view>

#include "data/spill/spilled_ratings.hpp"

namespace concerto::spill {

struct StoredSource {
  using VisitBatch = std::function<void(RawRatings)>;

  RawRatings about;  ///< It has no entries and no labels.
  /// Passes the entries of the share in order, a batch at a time. Labels are given by their places in ascending order.
  std::function<void(const VisitBatch&)> for_each_batch;
  /// Passes the labels at these places in order. The range may go beyond the last label.
  std::function<void(Side, RowRange, const std::function<void(std::string_view)>&)> for_each_label;
};

/// Does what read_spilled does for text.
[[nodiscard]] SpilledRatings read_spilled(const StoredSource& source, const SpilledRatings* other, Workspace& space);

}  // namespace concerto::spill
