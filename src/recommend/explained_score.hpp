// Which of a user's entries speak for an item, and how much (train/explain.hpp).
#pragma once

#include <span>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/model/model.hpp"

#include "recommend/factor_source.hpp"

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

/// Returns what each entry of one row adds to the score of an item, without reading other items. `user` was folded in
/// from that row, and `gram` returns the Gram matrix of the trained items.
[[nodiscard]] std::vector<double> explain_entries(const FactorSource& source, const CompressedRows& history,
                                                  std::span<const float> user, RowIndex item,
                                                  const std::function<std::vector<double>()>& gram);

}  // namespace concerto
