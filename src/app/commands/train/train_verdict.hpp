// The coordinator's decision on publishing a run's model. It is sent to all workers before anything is written.
// Otherwise a new coordinator would decide again, and might compare the model with its own published copy.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "pipeline/publication.hpp"

namespace concerto {

struct ModelVerdict {
  Publication publication;
  std::optional<MetricValues> test;  ///< The test metrics that the decision was based on.
  /// The coordinator's copy of the model's provenance, so that all workers record the same time.
  std::string trained_json;
};

[[nodiscard]] std::string encode_verdict(const ModelVerdict& verdict);
/// Parses the result of `encode_verdict`. Throws Error{kCorrupt} if `bytes` is malformed.
[[nodiscard]] ModelVerdict parse_verdict(std::string_view bytes);

}  // namespace concerto
