// Moves the reference time of a model with model.half_life forward, so that an update ages the earlier interactions.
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

}  // namespace concerto
