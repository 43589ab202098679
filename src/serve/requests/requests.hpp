// From what a client has sent to a query. Pure. Whatever is wrong is a Refusal: 400 for what cannot be read, 422 for
// what can and is not to be done.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "serve/views/query.hpp"

namespace concerto::serve {

/// A request as a whole may ask for so many times the longest list.
inline constexpr std::size_t kListsOfRequest = 100;
/// And so many times that may be in its answer.
inline constexpr std::size_t kListsOfAnswer = 20;

/// `parameters`: what follows the "?" of the URL; `body`: JSON, or empty. Both have the same names, and the body wins,
/// except that the exclusions, allow lists, filters and caps of both apply.
/// `most_list`: the longest list, batch and `top`.
[[nodiscard]] Query parse_query(Query::Kind kind, std::string_view parameters, std::string_view body,
                                std::size_t most_list);

/// As a request names it: "strong", "bounded=2", "eventual", "at=VERSION".
[[nodiscard]] std::string to_string(const ReadLevel& level);

}  // namespace concerto::serve
