// How the first member has judged a run's model. All members are told before anything is written: a successor that
// judged again might hold the model against itself.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "pipeline/publication.hpp"

namespace concerto {

struct ModelVerdict {
  Publication publication;
  std::optional<MetricValues> test;  ///< that it was judged by
  std::string trained_json;          ///< with the time of judging
};

[[nodiscard]] std::string encode_verdict(const ModelVerdict& verdict);
/// Error{kCorrupt} for other bytes.
[[nodiscard]] ModelVerdict parse_verdict(std::string_view bytes);

}  // namespace concerto
