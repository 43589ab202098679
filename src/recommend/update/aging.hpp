// Finds the end of the interaction log after an update.
#pragma once

#include "data/times/log_end.hpp"
#include "recommend/update/update.hpp"

namespace concerto {

/// An update may advance the end of the log by at most this many half-lives.
inline constexpr double kLargestAgingGap = 20.0;

struct UpdatedLogEnd {
  data::LogEnd end;
  /// The number of consecutive updates whose timestamps were far after `end` and did not advance it.
  unsigned far_updates = 0;
};

/// Returns the end of the model's log, or that of `history` if the model does not know it.
[[nodiscard]] data::LogEnd log_end_of_history(const Model& old, const RawRatings* history);

/// Returns the time at which the interaction log ends after an update. New interactions advance that time, unless they
/// are a few outliers in the far future. Warns of such outliers.
[[nodiscard]] UpdatedLogEnd log_end_after_update(const Model& old, const UpdateData& data, const Log& log);

}  // namespace concerto
