// Selects the solver for a loss, and uses it to implement the public functions for fold-in and explanations.
#include "train/solvers/row_solver.hpp"

#include <algorithm>

#include "base/check.hpp"
#include "compute/row_copies.hpp"
#include "train/solvers/fold_in.hpp"
#include "train/sums/packed_gram.hpp"

namespace concerto {
namespace {

std::unique_ptr<RowSolver> solver_for(const Objective& objective, const FactorTable& items) {
  TrainOptions options;
  options.objective = objective;
  options.rank = items.rank();
  return make_row_solver(options);
}

}  // namespace

void RowSolver::add_unloaded_rows(Backend& backend, const Buffer& batch, const TableShape& shape,
                                  const CompressedRows& entries, UnloadedRowSums& absent) const {
  const auto add = [](const std::vector<float>& terms, auto to) {
    std::transform(terms.begin(), terms.end(), to, to, std::plus());
  };
  const Objective objective = objective_of_epoch(1);
  const std::size_t floats = sum_floats_per_item();
  const std::unique_ptr<Buffer> ratings = backend.load_ratings(entries);
  absent.sums.resize(entries.rows * floats);
  absent.counts.resize(entries.rows);
  std::vector<float> sums;
  for (const RowRange rows : cut_batches(entries.rows, floats * sizeof(float))) {
    sums.resize(rows.size() * floats);
    sum_entries(backend, {ratings.get(), &batch, rows, objective}, entries, sums);
    add(sums, &absent.sums[rows.begin * floats]);
  }
  for (RowIndex row = 0; row < entries.rows; ++row) absent.counts[row] += penalty_entry_count(objective, entries, row);
  if (!objective.needs_gram()) return;
  const RowRange all{0, shape.rows};
  sums = PackedGram(backend, shape, {&all, 1}).of(batch);
  absent.gram.resize(sums.size());
  add(sums, absent.gram.begin());
}

EntryIndex penalty_entry_count(const Objective& objective, const CompressedRows& entries, RowIndex row) {
  const auto is_ignored = [&objective](float value) { return !objective.counts(value); };
  return entries.count(row) - std::ranges::count_if(entries.row_values(row), is_ignored);
}

std::unique_ptr<RowSolver> make_row_solver(const TrainOptions& options) {
  return options.objective.is_softmax() ? make_softmax_solver(options) : make_squared_solver(options);
}

FixedSide whole_fixed_side(const Dataset& data, Side side, const Buffer& table, std::any* ahead) {
  const RowLengths moved = data.lengths(side == Side::kUsers ? Side::kItems : Side::kUsers);
  return {&table, side, data.lengths(side), moved.rows, 0, ahead, {}, moved};
}

FactorTable FixedItems::rows(std::span<const RowIndex> items) const {
  return table != nullptr ? gather_factors(*table, items) : read(items);
}

FactorTable fold_in_users(Backend& backend, const FactorTable& items, const CompressedRows& histories,
                          const Objective& objective) {
  CONCERTO_CHECK(histories.column_count == items.rows(), "histories and items disagree about the number of items");
  if (histories.rows == 0) return FactorTable({0, items.rank(), items.shape().biases});
  return solver_for(objective, items)->fold_in(backend, {&items, items.rows()})(backend, histories, nullptr);
}

double Explanation::score() const noexcept {
  return std::accumulate(parts.begin(), parts.end(), base);
}

}  // namespace concerto
