// Handles time in an update: the new end of the interaction log, the decay of earlier interactions with
// model.half_life, and the timestamps and own counts of all pairs.
#pragma once

#include <optional>

#include "recommend/adjust/dated_rows.hpp"
#include "recommend/update/update.hpp"

namespace concerto {

/// An update may advance the end of the log by at most this many half-lives.
inline constexpr double kLargestAgingGap = 20.0;

struct UpdatedLogEnd {
  data::LogEnd end;
  /// The number of consecutive updates whose timestamps were far after `end` and did not advance it.
  unsigned far_updates = 0;
  /// If the model uses times and some new interactions lie after `end`, a copy with their timestamps capped.
  std::optional<RawRatings> capped{};
};

/// Returns the time at which the interaction log ends after an update. New interactions advance that time, unless they
/// are a few outliers in the far future. Warns of such outliers.
[[nodiscard]] UpdatedLogEnd log_end_after_update(const Model& old, const UpdateData& data, const Log& log);

/// The earlier and the added weights are each relative to their own newest timestamp. Multiplying them by
/// `earlier_decay` and `added_decay` makes both relative to `reference_time`.
struct DecayFactors {
  std::optional<double> reference_time;
  float earlier_decay = 1.0F;
  float added_decay = 1.0F;
};

/// Returns the decay factors of an update. Throws Error{kBadInput} if the new `end` is so much later that the model
/// would forget all earlier interactions.
[[nodiscard]] DecayFactors compute_decay_factors(const Model& old, const UpdateData& data, double end, const Log& log);

/// Sets the timestamps in `all` if the model uses them. `all` holds the interactions of the updated `model` and the end
/// of its log. Returns the own count of each interaction, or an empty vector if the model has no own counts.
[[nodiscard]] std::vector<float> update_times(const Model& old, const Model& model, const UpdateData& data,
                                              DatedRows& all, ThreadPool& pool, const Log& log);

}  // namespace concerto
