// Splits a score into contributions, largest first.
#include "recommend/explained_score.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <numeric>

#include "compute/backends.hpp"
#include "load/fitted_settings.hpp"
#include "model/adjustments.hpp"
#include "model/losses.hpp"
#include "recommend/cold_rows.hpp"
#include "train/solvers/explain.hpp"

namespace concerto {

ExplainedScore explain_score(const Model& model, std::span<const RowIndex> history, std::span<const float> values,
                             RowIndex item, ThreadPool& pool) {
  const TrainOptions options = fold_in_options_of(model);
  const std::unique_ptr<RowSolver> solver = make_row_solver(options);
  const FixedItems items = fixed_items(model);
  const std::array<EntryIndex, 2> offsets{0, history.size()};
  const CompressedRows row{1, model.items.rows(), offsets, history, values};
  const bool adds_up = loss_of(model.objective).explanations_add_up;
  FactorTable user({1, options.rank});
  if (options.nonnegative || !adds_up) {
    const std::unique_ptr<Backend> backend = make_cpu_backend(pool);
    user = solver->fold_in(*backend, items)(*backend, row, nullptr);
  }
  const Explanation explanation = solver->explain(items, row, user.row(0), item, pool);
  ExplainedScore explained{explanation.score(), explanation.base, {}};
  if (!adds_up)
    explained.score = std::inner_product(user.row(0).begin(), user.row(0).end(), model.items.row(item).begin(), 0.0);
  explained.entries.reserve(history.size());
  for (std::size_t k = 0; k < history.size(); ++k) explained.entries.push_back({history[k], explanation.parts[k]});
  std::ranges::stable_sort(explained.entries, std::ranges::greater(), &ExplainedScore::Entry::contribution);
  return explained;
}

std::vector<double> explain_entries(const FactorSource& source, const CompressedRows& history,
                                    std::span<const float> user, RowIndex item,
                                    const std::function<std::vector<double>()>& gram) {
  const Model& model = source.catalog().model();
  std::vector<RowIndex> rows(history.columns.begin(), history.columns.end());
  std::vector<RowIndex> places(rows.size());
  std::iota(places.begin(), places.end(), RowIndex{0});
  rows.push_back(item);
  const FactorTable scored = source.factors(Side::kItems, rows);
  const FactorTable trained = adjustments_of(model).trained_items ? gather_factors(trained_items(model), rows) : scored;
  const FixedItems items{
      .table = &trained, .trained_rows = fixed_items(model).trained_rows, .gram = gram, .scored = &scored};
  ThreadPool alone(1);
  return make_row_solver(fold_in_options_of(model))
      ->explain(items, {1, scored.rows(), history.offsets, places, history.values}, user, scored.rows() - 1, alone)
      .parts;
}

}  // namespace concerto
