// Parses the period of most recent interactions to hold out: a duration such as "14d", or a start date such as
// "2024-03-01".
#pragma once

#include <optional>
#include <string>

#include "data/dataset.hpp"

namespace concerto::config {

/// Returns the time-based split for `text`, or nothing if it is neither a duration nor a date that starts with the
/// year.
[[nodiscard]] std::optional<SplitOptions> parse_period(const std::string& text);

}  // namespace concerto::config
