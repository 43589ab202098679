// Computes the JSON response to a query from a view of the model.
#pragma once

#include <exception>
#include <string>

#include "serve/views/query.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {

struct Answer {
  std::string body;
  std::size_t lists = 0;       ///< The number of recommendation lists in the response.
  std::size_t fallbacks = 0;   ///< How many of those lists fell back to popular items.
  std::exception_ptr error{};  ///< If this is set, the other fields are meaningless.
};

struct Question {
  const Query& query;
  const Reading& reading;
  Deadline deadline;
};

/// Returns one answer for each question, and ranks their lists together. `backend` must belong to the calling thread.
/// An answer's `error` is a Refusal if the query is invalid, runs out of time, or is a single query that cannot be
/// answered.
[[nodiscard]] std::vector<Answer> answer_questions(std::span<const Question> questions, Backend& backend);

/// Returns the JSON member `"error":{"code":...,"message":...}`.
[[nodiscard]] std::string error_member(const std::string& code, const std::string& message);

}  // namespace concerto::serve
