// Explanations in the order in which they are read.
#include "recommend/explained_score.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <numeric>

#include "concerto/compute/backends.hpp"
#include "concerto/train/explain.hpp"

#include "recommend/cold_rows.hpp"

namespace concerto {
namespace {

FactorTable folded_user(const Model& model, std::span<const RowIndex> history, std::span<const float> values,
                        ThreadPool& pool) {
  const std::array<EntryIndex, 2> offsets{0, history.size()};
  return fold_in_users(*make_cpu_backend(pool), model, {1, model.items.rows(), offsets, history, values});
}

double folded_score(const Model& model, std::span<const RowIndex> history, std::span<const float> values, RowIndex item,
                    ThreadPool& pool) {
  const FactorTable user = folded_user(model, history, values, pool);
  return std::inner_product(user.row(0).begin(), user.row(0).end(), model.items.row(item).begin(), 0.0);
}

/// The positive factors of a non-negative user solve the unconstrained system that has only those factors.
Explanation explain_nonnegative(const Model& model, std::span<const RowIndex> history, std::span<const float> values,
                                RowIndex item, ThreadPool& pool) {
  const FactorTable user = folded_user(model, history, values, pool);
  FactorTable items = model.items;
  for (RowIndex row = 0; row < items.rows(); ++row) {
    for (std::uint32_t c = 0; c < items.rank(); ++c) {
      if (user.row(0)[c] == 0.0F) items.row(row)[c] = 0.0F;
    }
  }
  Objective unconstrained = model.objective;
  unconstrained.nonnegative = false;
  return explain(items, unconstrained, history, values, item, pool, model.features_of(Side::kItems).cold_rows,
                 trained_item_rows(model, items.rows()));
}

}  // namespace

ExplainedScore explain_score(const Model& model, std::span<const RowIndex> history, std::span<const float> values,
                             RowIndex item, ThreadPool& pool) {
  const Explanation explanation =
      model.objective.nonnegative
          ? explain_nonnegative(model, history, values, item, pool)
          : explain(model.items, model.objective, history, values, item, pool,
                    model.features_of(Side::kItems).cold_rows, trained_item_rows(model, model.items.rows()));
  ExplainedScore explained{explanation.score(), explanation.base, {}};
  if (model.objective.is_softmax()) explained.score = folded_score(model, history, values, item, pool);
  explained.entries.reserve(history.size());
  for (std::size_t k = 0; k < history.size(); ++k) explained.entries.push_back({history[k], explanation.parts[k]});
  std::ranges::stable_sort(explained.entries, std::ranges::greater(), &ExplainedScore::Entry::adds);
  return explained;
}

}  // namespace concerto
