// Explanations in the order in which they are read.
#include "recommend/explained_score.hpp"

#include <algorithm>
#include <functional>

#include "concerto/train/explain.hpp"

namespace concerto {

ExplainedScore explain_score(const Model& model, std::span<const RowIndex> history, std::span<const float> values,
                             RowIndex item, ThreadPool& pool) {
  const Explanation explanation = explain(model.items, model.objective, history, values, item, pool);
  ExplainedScore explained{explanation.score(), explanation.base, {}};
  explained.entries.reserve(history.size());
  for (std::size_t k = 0; k < history.size(); ++k) explained.entries.push_back({history[k], explanation.parts[k]});
  std::ranges::stable_sort(explained.entries, std::ranges::greater(), &ExplainedScore::Entry::adds);
  return explained;
}

}  // namespace concerto
