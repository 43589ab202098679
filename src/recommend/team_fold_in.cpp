// Fetches the items that histories name, and folds users in against them (see team_fold_in.hpp).
#include "recommend/team_fold_in.hpp"

#include <algorithm>
#include <vector>

#include "compute/row_copies.hpp"
#include "load/fitted_settings.hpp"
#include "recommend/cold_rows.hpp"
#include "train/row_set.hpp"
#include "train/solvers/fold_in.hpp"
#include "train/spread_rows.hpp"

namespace concerto {
namespace {

std::vector<double> gram_of_team(const FixedItems& own, const data::Team& team, Backend& backend) {
  const auto is_warm_row = [&own](RowIndex item) { return !std::ranges::binary_search(own.cold_rows, item); };
  std::vector<double> gram =
      gram_of_items(backend, gather_factors(*own.table, rows_where(own.table->held(), is_warm_row)));
  team.reduce(std::span(gram));
  return gram;
}

/// Adds the items of the rows from `first` on to `named` until about `most` are new. Returns the end of these rows.
RowIndex name_items(const CompressedRows& histories, RowIndex first, RowIndex most, RowSet& named) {
  for (std::ptrdiff_t added = 0; first < histories.rows && added < most; ++first) {
    added += std::ranges::count(histories.row_columns(first), false, std::bind_front(&RowSet::contains, &named));
    named.add(histories.row_columns(first));
  }
  return first;
}

}  // namespace

void fold_in_together(const Model& model, const CompressedRows& histories, const data::Team& team, Backend& backend,
                      const std::function<void(RowRange rows, const FoldIn& solve)>& visit) {
  const std::unique_ptr<RowSolver> solver = make_row_solver(fold_in_options_of(model));
  FixedItems items = fixed_items(model);
  LoadedItems loaded;
  items.loaded = &loaded;
  const FactorTable& own = *items.table;
  if (!own.is_partial()) {
    if (histories.rows > 0) visit({0, histories.rows}, solver->fold_in(backend, items));
    return;
  }
  if (model.objective.needs_gram()) items.gram = [gram = gram_of_team(items, team, backend)] { return gram; };
  // Every table begins with the rows that the solver samples, so these keep their numbers.
  const bool samples = solver->most_sampled_rows(own.rows()) > 0;
  const RowRange sampled{0, samples ? std::min(items.trained_rows, FixedItems::kSampledRows) : 0};
  items.cold_rows = {items.cold_rows.begin(), std::ranges::lower_bound(items.cold_rows, sampled.end)};
  for (RowRange rows; team.any(rows.end < histories.rows);) {
    RowSet named(own.rows());
    named.add(list_rows({&sampled, 1}));
    rows = {rows.end, name_items(histories, rows.end, rows_of_fetch(own.shape(), team.size()), named)};
    const FactorTable table = fetch_rows(team, own, named.number());
    if (rows.size() == 0) continue;
    items.table = &table;
    loaded = {};
    const FoldIn solve = solver->fold_in(backend, items);
    const auto place_of = [&named](RowIndex /*user*/, RowIndex item) { return named.index(item); };
    visit(rows, [&](Backend& solving, const CompressedRows& some, const FactorTable* prior) {
      return solve(solving, select_entries(some, table.rows(), place_of).view(), prior);
    });
  }
}

}  // namespace concerto
