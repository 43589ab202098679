// The periods at the end of a log that are held out: a duration such as "14d", or a date such as "2024-03-01".
#pragma once

#include <optional>
#include <string>

#include "concerto/data/dataset.hpp"

namespace concerto::config {

/// Returns the split by time that a text means, or nothing if it is neither a duration nor a date with the year first.
[[nodiscard]] std::optional<SplitOptions> parse_period(const std::string& text);

}  // namespace concerto::config
