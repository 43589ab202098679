// From a query and a reading to the JSON of its answer.
#pragma once

#include <exception>
#include <string>

#include "serve/views/query.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {

struct Answer {
  std::string body;
  std::size_t lists = 0;       ///< of recommendations
  std::size_t fallbacks = 0;   ///< among these
  std::exception_ptr error{};  ///< It replaces the rest.
};

struct Question {
  const Query& query;
  const Reading& reading;
  Deadline deadline;
};

/// Ranks the lists of all questions together. `backend` is this thread's. The error of an answer is a Refusal if a
/// request that is no batch cannot be answered, or if its time is over.
[[nodiscard]] std::vector<Answer> answer(std::span<const Question> questions, Backend& backend);

/// "error":{"code":...,"message":...}
[[nodiscard]] std::string error_member(const std::string& code, const std::string& message);

}  // namespace concerto::serve
