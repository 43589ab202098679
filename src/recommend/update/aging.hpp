// The times of an update: the new end of the log, the aging of earlier interactions with model.half_life, and the times
// and own counts of all pairs.
#pragma once

#include <optional>

#include "recommend/adjust/dated_rows.hpp"
#include "recommend/update/update.hpp"

namespace concerto {

/// An update may move the end of the log on by so many half-lives.
inline constexpr double kLargestAgingGap = 20.0;

struct UpdateEnd {
  data::LogEnd end;
  unsigned doubts = 0;  ///< The number of successive updates that lay far after the end, but did not move it.
  std::optional<RawRatings> capped{};  ///< If some of the new lines are late, a copy in which they are not.
};

/// New lines move the end of the log, unless they are a few that lie far after it. Warns of those.
[[nodiscard]] UpdateEnd end_after_update(const Model& old, const UpdateData& data, const Log& log);

/// Each set of weights is relative to its own newest time. The two factors make them relative to `reference_time`.
struct Aging {
  std::optional<double> reference_time;
  float of_earlier = 1.0F;
  float of_added = 1.0F;
};

/// Throws Error{kBadInput} if the new `end` is so much later that the model would forget everything.
[[nodiscard]] Aging aging_of(const Model& old, const UpdateData& data, double end, const Log& log);

/// Gives `all`, which has the interactions of the updated `model` and its end, their times if the model uses them.
/// Returns their own counts if the model has any.
[[nodiscard]] std::vector<float> update_times(const Model& old, const Model& model, const UpdateData& data,
                                              DatedRows& all, ThreadPool& pool, const Log& log);

}  // namespace concerto
