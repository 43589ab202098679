// Explains the score of an item as contributions of the user's interactions (see train/solvers/explain.hpp).
#pragma once

#include <span>
#include <vector>

#include "concerto/model/model.hpp"

#include "base/thread_pool.hpp"
#include "recommend/factor_source.hpp"

namespace concerto {

struct ExplainedScore {
  struct Entry {
    RowIndex item;
    double contribution;
  };
  double score = 0.0;
  double base = 0.0;  ///< The part of the score that is the same for every user.
  /// The contribution of each interaction, largest first. With the softmax loss, these are cosine similarities, which
  /// do not add up to `score`.
  std::vector<Entry> entries;
};

/// Explains the score of `item`. `history` holds a user's items as rows of the model. `values` has one value per item,
/// or is empty if all are 1.
[[nodiscard]] ExplainedScore explain_score(const Model& model, std::span<const RowIndex> history,
                                           std::span<const float> values, RowIndex item, ThreadPool& pool);

/// Returns the contribution of each interaction in the single row of `history` to the score of `item`, without reading
/// any other items. `user` must have been folded in from that row. `gram` returns the Gram matrix of the trained items.
[[nodiscard]] std::vector<double> explain_entries(const FactorSource& source, const CompressedRows& history,
                                                  std::span<const float> user, RowIndex item,
                                                  const std::function<std::vector<double>()>& gram);

}  // namespace concerto
