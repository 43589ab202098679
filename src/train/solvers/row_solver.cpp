// Chooses the solver of a loss, and implements the installed functions for fold-in and explanations with it.
#include "train/solvers/row_solver.hpp"

#include "concerto/base/check.hpp"
#include "concerto/train/fold_in.hpp"

#include "compute/row_copies.hpp"

namespace concerto {
namespace {

std::unique_ptr<RowSolver> solver_for(const Objective& objective, const FactorTable& items) {
  TrainOptions options;
  options.objective = objective;
  options.rank = items.rank();
  return make_row_solver(options);
}

}  // namespace

std::unique_ptr<RowSolver> make_row_solver(const TrainOptions& options) {
  return options.objective.is_softmax() ? make_softmax_solver(options) : make_squared_solver(options);
}

FixedSide whole_side(const Dataset& data, Side side, const Buffer& table, std::any* ahead) {
  return {&table, side, data.lengths(side), data.lengths(side == Side::kUsers ? Side::kItems : Side::kUsers).rows,
          0,      ahead};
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

Explanation explain(const FactorTable& items, const Objective& objective, std::span<const RowIndex> history,
                    std::span<const float> values, RowIndex item, ThreadPool& pool) {
  return explain(items, objective, history, values, item, pool, {}, items.rows());
}

Explanation explain(const FactorTable& items, const Objective& objective, std::span<const RowIndex> history,
                    std::span<const float> values, RowIndex item, ThreadPool& pool, std::span<const RowIndex> cold_rows,
                    RowIndex trained_rows) {
  CONCERTO_CHECK(values.empty() || values.size() == history.size(), "a value for each entry");
  if (objective.nonnegative) {
    throw Error(ErrorCode::kUnsupported, "the scores of non-negative ALS need a backend; use Recommender::explain",
                "model.nonnegative");
  }
  const std::array<EntryIndex, 2> offsets{0, history.size()};
  return solver_for(objective, items)
      ->explain({&items, trained_rows, cold_rows}, {1, items.rows(), offsets, history, values}, {}, item, pool);
}

}  // namespace concerto
