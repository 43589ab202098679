// From a query and a reading to the JSON of its answer.
#pragma once

#include <string>

#include "serve/views/query.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {

struct Answer {
  std::string body;
  std::size_t lists = 0;      ///< of recommendations
  std::size_t fallbacks = 0;  ///< among these
};

/// `backend` is this thread's. Refusal where one request that is no batch cannot be answered, or the time is over.
[[nodiscard]] Answer answer(const Query& query, const Reading& reading, Backend& backend, Deadline deadline);

/// "error":{"code":...,"message":...}
[[nodiscard]] std::string error_member(const std::string& code, const std::string& message);

}  // namespace concerto::serve
