// The times of an update: the aging of earlier interactions with model.half_life, and the times of all pairs.
#pragma once

#include <optional>

#include "recommend/update/update.hpp"

namespace concerto {

/// Each set of weights is relative to its own newest time. The two factors make them relative to `reference_time`.
struct Aging {
  std::optional<double> reference_time;
  float of_earlier = 1.0F;
  float of_added = 1.0F;
};

/// Throws Error{kBadInput} if the new times are so much later that the model would forget everything.
[[nodiscard]] Aging aging_of(const Model& old, const UpdateData& data, const Log& log);

/// Returns the time of each entry of `all`, which are the interactions of the updated `model`. Returns null unless the
/// model has a trend or recency.
[[nodiscard]] std::shared_ptr<const std::vector<double>> updated_times(const Model& old, const Model& model,
                                                                       const CompressedRows& all,
                                                                       const UpdateData& data, ThreadPool& pool,
                                                                       const Log& log);

}  // namespace concerto
