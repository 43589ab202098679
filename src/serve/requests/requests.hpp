// Parses a read request into a `Query`, without side effects. Invalid input throws Refusal, with the status 400 for
// malformed syntax and 422 for a well-formed request with invalid contents.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "serve/views/query.hpp"

namespace concerto::serve {

/// The total length of all lists in a request is limited to this factor times the `most_list` argument of
/// `parse_query`.
inline constexpr std::size_t kRequestSizeFactor = 100;
/// The total number of results in a response is limited to this factor times the `most_list` argument of `parse_query`.
inline constexpr std::size_t kResponseSizeFactor = 20;

/// Parses a query. `parameters` is the part of the URL after the "?", and `body` is JSON or empty. Both accept the same
/// names, and the body takes precedence, except that the exclusions, allow lists, filters and caps of both apply.
/// `most_list` limits the length of each list, the size of a batch, and `top`.
[[nodiscard]] Query parse_query(Query::Kind kind, std::string_view parameters, std::string_view body,
                                std::size_t most_list);

/// Formats a level as it is written in a request: "strong", "bounded=2", "eventual" or "at=VERSION".
[[nodiscard]] std::string to_string(const ReadLevel& level);

}  // namespace concerto::serve
