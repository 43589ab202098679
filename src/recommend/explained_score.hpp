// Which of a user's entries speak for an item, and how much (train/explain.hpp).
#pragma once

#include <span>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

struct ExplainedScore {
  struct Entry {
    RowIndex item;
    double adds;
  };
  double score = 0.0;
  double base = 0.0;           ///< of it, whoever the user is
  std::vector<Entry> entries;  ///< what each adds, most first
};

/// `history`: a user's items, as rows of the model; `values` one for each, or empty where each is 1.
[[nodiscard]] ExplainedScore explain_score(const Model& model, std::span<const RowIndex> history,
                                           std::span<const float> values, RowIndex item, ThreadPool& pool);

}  // namespace concerto
